import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { cgroupControllers } from '../src/cgroups.ts';

const v1 = `#subsys_name	hierarchy	num_cgroups	enabled
cpuset	5	1	1
cpu	4	20	1
memory	7	30	0
pids	6	30	1
`;

await t.test('enabled controllers are read under cgroup v1 and v2', async (t) => {
  const machine = t.testdir({ proc: { cgroups: v1 } });
  t.same(cgroupControllers(machine), ['cpuset', 'cpu', 'pids'], 'v1: a disabled controller is left out');
  await mkdir(join(machine, 'sys', 'fs', 'cgroup'), { recursive: true });
  await writeFile(join(machine, 'sys', 'fs', 'cgroup', 'cgroup.controllers'), 'cpu io memory pids\n');
  t.same(
    cgroupControllers(machine),
    ['cpu', 'io', 'memory', 'pids'],
    'v2: cgroup.controllers takes precedence over /proc/cgroups',
  );
});
