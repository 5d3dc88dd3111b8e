/** kubectl exec, cp and port-forward on process nodes. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import type { Test } from '@naru/testkit/tap';
import { eventually, type ProcessCluster } from '@naru/testkit';
import { request } from 'undici';

const pod = {
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'web', namespace: 'default' },
  spec: { containers: [{ name: 'main', image: 'naru.dev/hello:1' }] },
};

export async function testStreaming(t: Test, cluster: ProcessCluster): Promise<void> {
  await cluster.kubectlResult(['apply', '-f', '-'], { input: JSON.stringify(pod) });
  await cluster.kubectl('wait', '--for=condition=Ready', 'pod/web', '--timeout=60s');

  await t.test('exec relays stdin, stdout, stderr and the exit code', async (t) => {
    const failed = await cluster.kubectlResult(['exec', 'web', '--', 'sh', '-c', 'echo out; echo err >&2; exit 42'], {
      allowFailure: true,
    });
    t.equal(failed.stdout, 'out\n');
    t.match(failed.stderr, /^err\ncommand terminated with exit code 42\n/u);
    t.equal(failed.code, 42);
    const input = 'line\n'.repeat(100_000);
    const { stdout } = await cluster.kubectlResult(['exec', '-i', 'web', '--', 'cat'], { input });
    t.equal(stdout === input, true, 'the whole input is echoed');
    const wrong = await cluster.kubectlResult(['exec', 'web', '-c', 'other', '--', 'true'], { allowFailure: true });
    t.match(wrong.stderr, /container other is not valid for pod web/u);
  });

  await t.test('exec accepts a long command over WebSocket and SPDY', async (t) => {
    const words = Array.from({ length: 8 }, () => '0'.repeat(100_000));
    const command = ['exec', 'web', '--', 'sh', '-c', 'echo $# ${#8}', 'sh', ...words];
    for (const webSockets of ['true', 'false']) {
      const env = { ...process.env, KUBECTL_REMOTE_COMMAND_WEBSOCKETS: webSockets };
      const { stdout } = await promisify(execFile)('kubectl', [`--kubeconfig=${cluster.kubeconfig}`, ...command], {
        env,
      });
      t.equal(stdout, '8 100000\n');
    }
  });

  await t.test('exec and logs work for a pod with a long name', async (t) => {
    const name = 'n'.repeat(200);
    const containers = [{ name: 'main', image: 'host', command: ['sh', '-c', 'echo started; exec sleep 600'] }];
    const input = JSON.stringify({
      ...pod,
      metadata: { name },
      spec: { containers, terminationGracePeriodSeconds: 1 },
    });
    await cluster.kubectlResult(['apply', '-f', '-'], { input });
    await cluster.kubectl('wait', '--for=condition=Ready', `pod/${name}`, '--timeout=60s');
    t.equal(await cluster.kubectl('exec', name, '--', 'echo', 'inside'), 'inside\n');
    await eventually(async () => (await cluster.kubectl('logs', name)) === 'started\n');
  });

  await t.test('exec is forbidden with read-only access to pods', async (t) => {
    await cluster.kubectl('create', 'role', 'reader', '--verb=get', '--resource=pods,pods/exec');
    await cluster.kubectl('create', 'rolebinding', 'reader', '--role=reader', '--user=jane');
    const { stderr, code } = await cluster.kubectlResult(['--as=jane', 'exec', 'web', '--', 'true'], {
      allowFailure: true,
    });
    t.equal(code, 1);
    t.match(stderr, /cannot create resource "pods\/exec" in API group "" in the namespace "default"/u);
  });

  await t.test('cp copies a file into a pod and back', async (t) => {
    const dir = t.testdir();
    const [up, down] = [join(dir, 'up'), join(dir, 'down')];
    const content = Buffer.alloc(5_000_000, 'naru ferries ');
    await writeFile(up, content);
    await cluster.kubectl('cp', up, 'web:inside');
    await cluster.kubectl('cp', 'web:inside', down);
    t.ok((await readFile(down)).equals(content));
  });

  await t.test('port-forward relays requests to the pod', async (t) => {
    const forward = spawn('kubectl', [`--kubeconfig=${cluster.kubeconfig}`, 'port-forward', 'pod/web', ':8080'], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const lines = createInterface({ input: forward.stdout });
    const [line] = (await once(lines, 'line')) as [string];
    const port = /127\.0\.0\.1:(\d+) -> 8080/u.exec(line)?.[1] ?? '';
    const answers = await Promise.all(
      Array.from({ length: 10 }, async () => {
        const { body } = await request(`http://127.0.0.1:${port}/`, { signal: AbortSignal.timeout(10_000) });
        return await body.text();
      }),
    );
    for (const answer of answers) t.match(answer, /hello from web/u);
    const exited = once(forward, 'exit');
    forward.kill();
    await exited;
  });

  await cluster.kubectl('delete', 'pods', '--selector=!app', '--wait=false');
}
