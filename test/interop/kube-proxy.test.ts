// Kubernetes' own kube-proxy in the cases that ours has to pass: who answers, and who does not, for each kind of Service.
import { join } from 'node:path';
import t from 'tap';
import { withoutUpstream as skip, upstreamProgram } from './upstream-programs.ts';

const cases = (name: string): string => join(import.meta.dirname, '..', 'containers', `${name}.test.ts`);

await t.test('the real kube-proxy does with Services as ours does', { skip }, async (t) => {
  const env = { ...process.env, KUBE_PROXY: upstreamProgram('kube-proxy') };
  await t.spawn(process.execPath, [cases('kernel-proxy'), 'nftables'], { env }, 'nftables');
  await t.spawn(process.execPath, [cases('kernel-proxy-sharing'), 'iptables'], { env }, 'iptables');
});
