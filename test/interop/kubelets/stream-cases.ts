// Exec sessions, for the kubelet differential test.
import type { KubeletCase } from './kubelet-case.ts';
import { IMAGE } from './kubelet-cluster.ts';

export const streamCases: readonly KubeletCase[] = [
  {
    name: 'exec: a missing program, a long command, and no input',
    steps: [
      {
        pod: 'execs',
        spec: { containers: [{ name: 'c', image: IMAGE, command: ['sh', '-c', 'echo ready; exec sleep 1000'] }] },
        until: 'runs',
      },
      { exec: 'execs', command: ['missing'] },
      { exec: 'execs', command: ['sh', '-c', 'echo ${#0}', '0'.repeat(20_000)] },
      { exec: 'execs', command: ['sh', '-c', 'stat -L -c "stdin is a %F" /proc/self/fd/0; cat'] },
    ],
    expected: /"missing": executable file not found.*exit code 1.*exec: 20000.*stdin is a .*exit code 0/su,
  },
];
