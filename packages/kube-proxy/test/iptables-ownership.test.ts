import t from '@naru/testkit/tap';
import { removal } from '../src/plan/iptables-ownership.ts';

await t.test("cleanup deletes kube-proxy's jumps, but keeps another program's jump and its target chain", async (t) => {
  const deletionsWith = (rule: string): string[] =>
    removal(
      new Map([
        ['nat OUTPUT', [rule]],
        ['nat KUBE-SERVICES', []],
      ]),
    )
      .map(([, line]) => line)
      .filter((line) => line.startsWith('-'));
  for (const own of ['-j KUBE-SERVICES', '-m comment --comment "kubernetes service portals" -j KUBE-SERVICES'])
    t.same(deletionsWith(own), [`-D OUTPUT ${own}`, '-X KUBE-SERVICES'], own);
  t.same(deletionsWith('-i vpn0 -j KUBE-SERVICES'), []);
});
