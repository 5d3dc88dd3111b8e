// The tests that depend on the cgroup version, in a virtual machine with systemd, cgroup v2 and AppArmor.
import t from '@naru/testkit/tap';
import { ensureAppArmorParser } from '../../scripts/programs.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { runTests } from './virtual-machine.ts';

await requireContainerd(t);
await runTests({
  tests: ['cgroups.test.ts', 'runtime-contract.test.ts'],
  // The cgroup drivers of cgroups.test.ts.
  args: ['systemd', 'cgroupfs'],
  // Without its configuration file, the parser prints a warning that containerd takes for its version.
  prepare: `cp '${await ensureAppArmorParser()}' /sbin/; mkdir -p /etc/apparmor; touch /etc/apparmor/parser.conf`,
  init: 'systemd',
});
