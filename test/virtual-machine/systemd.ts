// `npm run test:systemd`: cgroups.test.ts with both cgroup drivers, in a virtual machine with systemd and cgroup v2.
import { ensureAppArmorParser } from '../../scripts/programs.ts';
import { runTests } from './virtual-machine.ts';

await runTests({
  tests: ['cgroups.test.ts'],
  args: process.argv.length > 2 ? process.argv.slice(2) : ['systemd', 'cgroupfs'],
  // Without its configuration file, the parser prints a warning that containerd takes for its version.
  prepare: `cp '${await ensureAppArmorParser()}' /sbin/; mkdir -p /etc/apparmor; touch /etc/apparmor/parser.conf`,
  init: 'systemd',
});
