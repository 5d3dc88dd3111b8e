import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { withHostRuntime } from '../src/host/remote-runtime/cluster-runtime.ts';
import { chooseHostRuntime } from '../src/host/remote-runtime/host-runtime-flags.ts';
import { describeCluster, flagValue } from '../src/spec/topology.ts';
import { resolveOptions, saveOptions } from '../src/state/saved-options.ts';

const dir = mkdtempSync(join(tmpdir(), 'naru-host-runtime-'));
t.teardown(() => rmSync(dir, { recursive: true, force: true }));

const hostRuntime = { socket: join(dir, 'cri.sock'), cniConfDir: join(dir, 'net.d'), name: 'cri-o' };
const choose = (values: object, before?: typeof hostRuntime): ReturnType<typeof chooseHostRuntime> =>
  chooseHostRuntime(values as Parameters<typeof chooseHostRuntime>[0], before, dir);

await t.test('the flags select a socket, and the saved one is the default', async (t) => {
  t.equal(choose({}), undefined);
  t.equal(choose({}, hostRuntime)?.socket, hostRuntime.socket);
  t.match(choose({ 'container-runtime-endpoint': 'unix:///a.sock', 'cni-conf-dir': 'cni' }, hostRuntime), {
    socket: '/a.sock',
    cniConfDir: join(dir, 'cni'),
  });
  for (const endpoint of ['', 'a.sock', 'unix://a.sock', 'tcp://localhost:2375'])
    t.throws(() => choose({ 'container-runtime-endpoint': endpoint }), /must be unix:\/\/\/PATH/u);
  t.throws(() => choose({ 'cni-conf-dir': dir }), /requires --container-runtime-endpoint/u);
  t.throws(() => choose({ 'insecure-registry': ['a:1'] }, hostRuntime), /the runtime's own configuration/u);
});

await t.test('naru up needs the endpoint, no other runtime and one node', async (t) => {
  const refused = async (chosen: object, before: typeof hostRuntime | undefined, message: RegExp): Promise<unknown> =>
    await t.rejects(
      withHostRuntime(await resolveOptions(dir, chosen), choose({}, before), { env: {}, print: () => undefined }),
      message,
    );
  await refused({ runtime: 'remote' }, undefined, /requires --container-runtime-endpoint/u);
  await refused({ runtime: 'containerd' }, hostRuntime, /cannot be used with --runtime containerd/u);
  await refused({ runtime: 'remote', nodes: 2 }, hostRuntime, /this host is the only node/u);
});

await t.test('the saved cluster has one node in the host’s network namespace, and no containerd', async (t) => {
  await saveOptions({ ...(await resolveOptions(dir, { runtime: 'remote' })), hostRuntime });
  const ofNodes = describeCluster(await resolveOptions(dir, {})).processes.filter(({ role }) =>
    ['containerd', 'kubelet', 'kube-proxy'].includes(role),
  );
  t.same(
    ofNodes.map(({ name, networkNamespace }) => [name, networkNamespace]),
    [
      ['kubelet-1', undefined],
      ['kube-proxy-1', undefined],
    ],
  );
  t.same(
    ['container-runtime-endpoint', 'runtime-owner', 'cni-config-file'].map((name) =>
      flagValue(ofNodes[0]?.args ?? [], name),
    ),
    [`unix://${hostRuntime.socket}`, 'naru-6440', join(dir, 'net.d', '10-naru-6440.conflist')],
  );
});
