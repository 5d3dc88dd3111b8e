// `npm run test:systemd`: containers-cgroups.test.ts with both cgroup drivers, in a virtual machine with systemd and cgroup v2.
import { ensureAppArmorParser } from '../../scripts/programs.ts';
import { runTests } from './virtual-machine.ts';

await runTests({
  tests: ['containers-cgroups.test.ts'],
  args: process.argv.length > 2 ? process.argv.slice(2) : ['systemd', 'cgroupfs'],
  prepare: `cp '${await ensureAppArmorParser()}' /sbin/`,
  init: 'systemd',
});
