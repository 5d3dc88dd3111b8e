import { join } from 'node:path';
import { runProgram } from '@naru/testkit';
import { ensureKernelProxy } from '../../scripts/programs.ts';
import type { Bench } from '../bench.ts';
import type { ProxyFigures } from './many-services.ts';

/** How long kube-proxy takes to tell nftables of many Services. */
export const proxyBench: Bench = {
  names: ['nftables'],
  usage: `usage: npm run bench -- proxy [--quick]\n\nMeasures nftables syncs of kube-proxy with 10,000 Services (--quick: 1,000) of five endpoints each. Needs root.\n`,
  sides: { ours: 'naru' },
  async measure({ quick }, rows) {
    if (!(await ensureKernelProxy())) throw new Error('the proxy benchmark needs root and nft');
    const count = quick ? 1000 : 10_000;
    const program = join(import.meta.dirname, 'many-services.ts');
    const { stdout } = await runProgram('unshare', ['--net', process.execPath, program, String(count)]);
    const { firstSeconds, changeMs, residentMiB } = JSON.parse(stdout) as ProxyFigures;
    rows.push(
      {
        work: `first sync of ${count.toLocaleString('en')} Services`,
        unit: 's',
        ours: firstSeconds,
        must: { kind: 'below', bound: 5 },
      },
      { work: 'one endpoint replaced', unit: 'ms', ours: changeMs, must: { kind: 'below', bound: 100 } },
      { work: 'resident memory', unit: 'MiB', ours: residentMiB },
    );
  },
};
