import { spawnSync } from 'node:child_process';
import { componentMain } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { parseNodePortAddresses, selectNodePortAddresses } from '../src/node-addresses.ts';

await t.test("NodePort addresses are the node's own, or the machine's addresses within the given CIDRs", (t) => {
  const select = (values: string[], nodeIPs: string[]) =>
    selectNodePortAddresses(parseNodePortAddresses(values), nodeIPs);
  t.same(select(['primary'], ['127.10.0.1']), ['127.10.0.1']);
  t.same(select([], ['127.10.0.1']), ['127.10.0.1']);
  t.same(select(['primary'], []), []);
  t.same(select(['127.0.0.0/8'], ['127.10.0.1']), ['127.10.0.1', '127.0.0.1']);
  t.same(select(['127.10.0.1/32', '127.0.0.1/32'], ['127.10.0.1']), ['127.10.0.1', '127.0.0.1']);
  t.same(select(['127.10.0.0/16'], ['127.10.0.1']), ['127.10.0.1']);
  t.same(select(['203.0.113.0/24'], ['127.10.0.1']), []);
  for (const bad of ['127.0.0.1', 'x/8', '127.0.0.0/33', '127.0.0.0/'])
    t.throws(() => parseNodePortAddresses([bad]), { name: 'UsageError', message: /--nodeport-addresses/u }, bad);
  t.end();
});

await t.test('a bad flag exits with 2 and is named', slow, (t) => {
  const main = componentMain('kube-proxy');
  const cases: readonly [string[], RegExp][] = [
    [[], /required flag: --kubeconfig/u],
    [['--master=http://127.0.0.1:1', '--node-ip=nowhere'], /--node-ip/u],
  ];
  for (const [args, message] of cases) {
    const { status, stderr } = spawnSync(process.execPath, [main, ...args], { encoding: 'utf8' });
    t.equal(status, 2);
    t.match(stderr, message);
  }
  t.end();
});
