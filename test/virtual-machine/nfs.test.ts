// `nfs` volumes, in a virtual machine whose kernel has an NFS client and server. nfs-guest.ts has the steps.
import t from '@naru/testkit/tap';
import { ensureNfs } from '../../scripts/programs.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { runTests } from './virtual-machine.ts';

await requireContainerd(t);
await runTests({
  tests: ['nfs-guest.ts'],
  countsInstructions: true,
  // tar keeps the links /sbin and /lib, which cp would refuse to follow.
  prepare: `tar -cC '${await ensureNfs()}' . | tar -xC / --keep-directory-symlink\nmount -t cgroup2 cgroup2 /sys/fs/cgroup`,
});
