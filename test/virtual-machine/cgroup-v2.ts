// `npm run test:cgroup-v2`: runtime-contract.test.ts with cgroups of version 2, for machines that have version 1: in a virtual machine.
import { runTests } from './virtual-machine.ts';

await runTests({ tests: ['runtime-contract.test.ts'], prepare: 'mount -t cgroup2 cgroup2 /sys/fs/cgroup' });
