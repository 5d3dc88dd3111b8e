// Runs the cases of naru's kube-proxy on upstream's, to show that their expectations are upstream's behavior.
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { withoutUpstream as skip, upstreamProgram } from './upstream-programs.ts';

const cases = (name: string): string => join(import.meta.dirname, '..', 'containers', `${name}.test.ts`);

await t.test('upstream kube-proxy passes the Service cases of the naru kube-proxy', { skip }, async (t) => {
  const env = { ...process.env, KUBE_PROXY: upstreamProgram('kube-proxy') };
  await t.spawn(process.execPath, [cases('kernel-proxy'), 'nftables'], { env }, 'nftables');
  await t.spawn(process.execPath, [cases('kernel-proxy-sharing'), 'iptables'], { env }, 'iptables');
});
