// `npm run test:rootless-limits`: resource limits without root, in a virtual machine with cgroup v2.
import { ensureRootless, ensureSystemd } from '../../scripts/programs.ts';
import { runTests } from './virtual-machine.ts';

await ensureRootless();
await ensureSystemd();
await runTests({
  tests: ['rootless-limits-guest.ts'],
  args: process.argv.length > 2 ? process.argv.slice(2) : ['systemd', 'current'],
  prepare: [
    'mount -t cgroup2 -o nsdelegate cgroup2 /sys/fs/cgroup',
    'modprobe -a tun br_netfilter',
    // A user's systemd instance starts only if this directory exists.
    'mkdir -p /run/systemd/system',
  ].join('\n'),
});
