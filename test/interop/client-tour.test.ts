// Clients other than client-go do the same on naru's API server and on kube-apiserver. Each server has a naru kubelet with one pod.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, type AddressInfo } from 'node:net';
import { delimiter, join } from 'node:path';
import t from '@naru/testkit/tap';
import { eventually, runProgram } from '@naru/testkit';
import { ensurePythonClient } from '../../scripts/programs.ts';
import { browserTour } from './clients/browser-tour.ts';
import { clientJars, compileJava, jdk, quickStart, skip as withoutJava } from './clients/java.ts';
import type { Side } from './comparison.ts';
import { UpstreamParts } from './upstream-parts.ts';
import { withoutUpstream } from './upstream-programs.ts';

const TOUR_TIMEOUT_MS = 300_000;
const POD = '/api/v1/namespaces/default/pods/tour';

const expected = {
  java: [
    'major version: 1',
    'informer: added {text=one}',
    'second create: 409 AlreadyExists',
    String.raw`informer: updated to {text=two\nlines}`,
    'stale update: 409 Conflict',
    'conflicting apply: 409 Conflict',
    'informer: updated to {text=one}',
    'deleted: 1',
    'informer: deleted {text=one}',
    'missing object: null',
    'resumed watch: [MODIFIED a, MODIFIED a, DELETED a]',
    'status: {free=1}',
    'custom resource watch: [ADDED java, MODIFIED java, DELETED java]',
    String.raw`log: ready\n`,
    'followed log: ready',
    'exit code: 3',
    String.raw`exec: got word\n`,
    'uploaded: true',
    'downloaded the same: true',
    'port-forward: ping',
  ],
  python: [
    "major version: '1'",
    "list with an empty namespace: ['python/a']",
    'get with an empty namespace: 400',
    'delete with an empty namespace: 400',
    'status with an empty name: 400',
    "merge patch: {'text': 'two'}",
    'JSON patch: None',
    "delete: 'Success'",
    "watch: ('MODIFIED', {'text': 'two'})",
    "watch: ('MODIFIED', None)",
    "watch: ('DELETED', None)",
    "cluster-scoped, with an empty namespace: {'berths': 2}",
    'cluster-scoped, in a namespace: 404',
    String.raw`log: 'ready\n'`,
    String.raw`exec: ('got word\n', 'warning\n', 3)`,
    String.raw`exec without stderr: 'shown\n'`,
    String.raw`port-forward: b'ping\n'`,
  ],
  browser: [
    'watch: opened with base64.binary.k8s.io, text ADDED b, text DELETED a, closed with 1000',
    'legacy path: opened with base64.binary.k8s.io, text ADDED b, closed with 1000',
    'wrong token: closed with 1006',
    'two subprotocols: closed with 1006',
    'log: opened with base64.binary.k8s.io, text "", text "cmVhZHkK", closed with 1000',
    String.raw`exec: opened with v4.channel.k8s.io, binary "\u0001", binary "\u0001hello\n", binary "\u0003{\"metadata\":{},\"status\":\"Success\"}", closed with 1000`,
  ],
};

const piers = {
  metadata: { name: 'piers.example.com' },
  spec: {
    group: 'example.com',
    names: { kind: 'Pier', plural: 'piers' },
    scope: 'Cluster',
    versions: [
      {
        name: 'v1',
        served: true,
        storage: true,
        subresources: { status: {} },
        schema: { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } },
      },
    ],
  },
};

const pod = {
  metadata: { name: 'tour' },
  spec: {
    nodeName: 'node',
    hostNetwork: true,
    terminationGracePeriodSeconds: 1,
    containers: [{ name: 'c', image: 'host', command: ['sh', '-c', 'echo ready; exec sleep 1000'] }],
  },
};

/** Starts the server, and creates what the tours need. Disposing of the result deletes the pod, whose process outlives a kubelet. */
async function prepare(parts: UpstreamParts, side: Side): Promise<AsyncDisposable> {
  await parts.startApiserver(
    side,
    '--disable-admission-plugins=ServiceAccount',
    '--kubelet-preferred-address-types=InternalIP',
  );
  parts.startHollowNode('node', '127.0.0.1', '--container-runtime=process');
  const create = async (path: string, body: object): Promise<void> => {
    const { status, text } = await parts.ask('POST', path, body);
    assert.equal(status, 201, text);
  };
  for (const name of Object.keys(expected)) await create('/api/v1/namespaces', { metadata: { name } });
  await create('/apis/apiextensions.k8s.io/v1/customresourcedefinitions', piers);
  await eventually(async () => (await parts.ask('GET', '/apis/example.com/v1/piers')).status === 200);
  await eventually(
    async () => (await parts.ask('PATCH', '/api/v1/nodes/node', { spec: { podCIDR: '127.98.0.0/24' } })).status === 200,
  );
  await create('/api/v1/namespaces/default/pods', pod);
  return {
    async [Symbol.asyncDispose]() {
      await parts.ask('DELETE', POD);
      await eventually(async () => (await parts.ask('GET', POD)).status === 404);
    },
  };
}

await t.test('fabric8, Python and a browser observe the same', { skip: withoutUpstream || withoutJava }, async (t) => {
  const classes = t.testdir();
  const classPath = [classes, ...(await clientJars())];
  await compileJava('Tour.java', classes, classPath);
  const python = await ensurePythonClient();
  // The pod has the host's network, so this is its port too.
  await using echo = createServer((socket) => socket.on('error', () => socket.destroy()).pipe(socket));
  await once(echo.listen(0, '127.0.0.1'), 'listening');
  const echoPort = String((echo.address() as AddressInfo).port);

  for (const side of ['upstream', 'ours'] as const)
    await t.test(side === 'ours' ? 'naru' : 'kube-apiserver', async (t) => {
      await using parts = await UpstreamParts.prepare();
      await using _pod = await prepare(parts, side);
      await eventually(async () => (await parts.ask('GET', `${POD}/log`)).text === 'ready\n');
      const run = async (program: string, ...args: readonly string[]): Promise<string[]> => {
        const options = { cwd: parts.dir, env: { KUBECONFIG: parts.kubeconfig }, timeoutMs: TOUR_TIMEOUT_MS };
        return (await runProgram(program, [...args, echoPort], options)).stdout.trimEnd().split('\n');
      };
      const java = [...quickStart, '-cp', classPath.join(delimiter), 'Tour'];
      t.strictSame(await run(join(jdk, 'bin', 'java'), ...java), expected.java, 'fabric8');
      t.strictSame(await run(python, join(import.meta.dirname, 'clients', 'tour.py')), expected.python, 'Python');
      const certificate = await readFile(join(parts.dir, 'apiserver.crt'), 'utf8');
      t.strictSame(await browserTour(parts.port, certificate, 'secret'), expected.browser, 'Chromium');
    });
});
