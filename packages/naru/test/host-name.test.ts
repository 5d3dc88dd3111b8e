import t from '@naru/testkit/tap';
import { describeCluster } from '../src/machine/describe-machine.ts';
import type { SavedOptions } from '../src/machine/saved-options.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { flagValue } from '../src/spec/process-spec.ts';

function hostsFlag(options: Partial<SavedOptions>): string | undefined {
  const { processes } = describeCluster({ ...defaultOptions, dataDir: '/data', ...options });
  return flagValue(processes.find(({ role }) => role === 'cluster-dns')?.args ?? [], 'hosts');
}

await t.test("cluster-dns gives host.naru.internal the host's address in each family of the pods", async (t) => {
  const [ipv4, ipv6] = ['172.30.0.254', 'fd00:172:30::fe'].map((each) => `host.naru.internal=${each}`);
  t.equal(hostsFlag({ runtime: 'process' }), 'host.naru.internal=127.0.0.1');
  t.equal(hostsFlag({ runtime: 'containerd' }), ipv4);
  t.equal(hostsFlag({ runtime: 'containerd', ipFamily: 'ipv6' }), ipv6);
  t.equal(hostsFlag({ runtime: 'containerd', ipFamily: 'dual' }), `${ipv4},${ipv6}`);
});
