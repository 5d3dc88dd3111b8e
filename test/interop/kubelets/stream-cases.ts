// Exec, attach and port-forward sessions, for the kubelet differential test.
import type { KubeletCase, Step } from './kubelet-case.ts';
import { IMAGE } from './kubelet-cluster.ts';

const client = (script: string): Step => ({
  observe: async ({ cluster, node }) => (await cluster.shell(node, script)).trimEnd().split('\n'),
});

interface Session {
  /** The subresource of the pod, with its query. */
  readonly path: string;
  readonly protocols?: readonly string[];
  /** The messages to send after the server's first. */
  readonly input?: readonly string[];
}

/** Observes a WebSocket's subprotocol, every message with its type, and the close code. */
const messages = (pod: string, { path, protocols = ['v4.channel.k8s.io'], input = [] }: Session): Step => ({
  observe: async ({ cluster, node }) => {
    const lines = [`${path} with [${protocols.join(' ')}]`];
    const socket = cluster.webSocket(`/api/v1/namespaces/${node}/pods/${pod}/${path}`, protocols);
    socket.on('open', () => lines.push(`subprotocol "${socket.protocol}"`));
    socket.on('error', (error) => lines.push(error.message));
    socket.on('message', (data: Buffer, isBinary) =>
      lines.push(`${isBinary ? 'binary' : 'text'} ${JSON.stringify(data.toString('latin1'))}`),
    );
    socket.once('message', () => {
      for (const each of input) socket.send(Buffer.from(each, 'latin1'));
    });
    lines.push(`closed with ${await new Promise<number>((resolve) => socket.on('close', resolve))}`);
    return lines;
  },
});

const shell = (script: string, streams = 'stdout=true&stderr=true'): string =>
  `exec?command=sh&command=-c&command=${encodeURIComponent(script)}&${streams}`;

const sessions: readonly Session[] = [
  { path: shell('echo out') },
  { path: shell('echo out; sleep 1; echo err >&2; exit 3') },
  { path: shell('echo out; echo err >&2', 'stdout=True') },
  { path: shell('echo out; echo err >&2', 'stderr=1') },
  { path: shell('read word; echo "got $word"', 'stdin=true&stdout=true'), input: ['\0word\n'] },
  { path: shell('read word', 'stdin=true'), input: ['\0word\n'] },
  {
    path: shell(
      'until [ "$(stty size 2>/dev/null)" = "30 90" ]; do sleep 0.1; done',
      'stdin=true&stdout=true&tty=true',
    ),
    input: ['\u0004{"width":90,"height":30}'],
  },
  { path: shell('true', 'stdout=false&stderr=false') },
  { path: 'exec?command=missing&stdout=true' },
  ...[['channel.k8s.io'], ['base64.channel.k8s.io', 'v4.channel.k8s.io'], ['v4.base64.channel.k8s.io']].flatMap(
    (protocols) => ['echo out', 'exit 3'].map((script) => ({ path: shell(script), protocols })),
  ),
  { path: shell('true'), protocols: ['v3.channel.k8s.io', 'v2.channel.k8s.io', 'channel.k8s.io'] },
  { path: shell('true'), protocols: ['other'] },
  { path: 'portforward?ports=80' },
  { path: 'portforward?ports=80', protocols: ['v5.channel.k8s.io', 'v4.base64.channel.k8s.io'] },
  { path: 'portforward?ports=81' },
  { path: 'portforward' },
  { path: 'log', protocols: [] },
  // containerd copies the input before it attaches the output, and ends the output when the container exits. So the container waits before and after its answer.
  { path: 'attach?stdin=true&stdout=true', input: ['\0word\n'] },
];

export const streamCases: readonly KubeletCase[] = [
  {
    name: 'the messages of exec, port-forward and attach over WebSocket',
    steps: [
      {
        pod: 'sockets',
        spec: {
          containers: [
            {
              name: 'c',
              image: IMAGE,
              stdin: true,
              command: [
                'sh',
                '-c',
                'nc -ll -p 80 -e echo bye & until nc 127.0.0.1 80 </dev/null >/dev/null 2>&1; do sleep 0.1; done; echo ready; read word; sleep 2; echo "got $word"; sleep 1',
              ],
            },
          ],
        },
        until: 'runs',
      },
      ...sessions.map((each) => messages('sockets', each)),
    ],
    // IDs of the runtime, and the name of the pod's network namespace.
    varying: /[\da-f]{64}|cni-[\da-f-]+/gu,
    expected: /NonZeroExitCode.*got word.*bye.*connection refused.*got word/su,
  },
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
