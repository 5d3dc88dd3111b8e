// Exec, attach and port-forward sessions, for the kubelet differential test.
import type { KubeletCase, Step } from './kubelet-case.ts';
import { IMAGE } from './kubelet-cluster.ts';

const client = (script: string): Step => ({
  observe: async ({ cluster, node }) => (await cluster.shell(node, script)).trimEnd().split('\n'),
});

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
  {
    name: 'attach: input over SPDY that ends at once',
    steps: [
      {
        pod: 'attached',
        spec: {
          restartPolicy: 'Never',
          containers: [
            { name: 'c', image: IMAGE, stdin: true, stdinOnce: true, command: ['sh', '-c', 'echo ready; cat'] },
          ],
        },
        until: 'runs',
      },
      client(
        'echo word | KUBECTL_REMOTE_COMMAND_WEBSOCKETS=false timeout 60 $KUBECTL attach -qi attached >/dev/null; echo "exit code $?"',
      ),
      { pod: 'attached', until: 'ends' },
    ],
    expected: /exit code 0.*phase Succeeded.*c: word/su,
  },
  {
    name: 'port-forward: the server closes first',
    steps: [
      {
        pod: 'closing',
        spec: {
          containers: [
            {
              name: 'c',
              image: IMAGE,
              command: [
                'sh',
                '-c',
                'nc -ll -p 80 -e echo bye & until nc 127.0.0.1 80 >/dev/null 2>&1; do sleep 0.1; done; echo ready; wait',
              ],
            },
          ],
        },
        until: 'runs',
      },
      client(`
        exec 3< <(exec $KUBECTL port-forward --address=127.0.0.1 closing :80)
        forward=$!
        IFS=': ' read -r _ _ _ port _ <&3
        for _ in 1 2; do timeout 60 cat </dev/tcp/127.0.0.1/$port; echo "exit code $?"; done
        kill $forward`),
    ],
    expected: /bye.exit code 0.bye.exit code 0/su,
  },
];
