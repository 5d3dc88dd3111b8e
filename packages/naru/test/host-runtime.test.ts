import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { chooseHostRuntime } from '../src/nodes/host/runtime-checks.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { resolveOptions, saveOptions } from '../src/machine/saved-options.ts';
import { flagValue } from '../src/spec/process-spec.ts';
import { runCommand } from './run-command.ts';

const dir = mkdtempSync(join(tmpdir(), 'naru-host-runtime-'));
t.teardown(() => rmSync(dir, { recursive: true, force: true }));

const hostRuntime = { socket: join(dir, 'cri.sock'), cniConfDir: join(dir, 'net.d'), name: 'cri-o' };
const choose = (flags: object, before?: typeof hostRuntime): ReturnType<typeof chooseHostRuntime> =>
  chooseHostRuntime({ endpoint: undefined, cniConfDir: undefined, registryFlag: undefined, ...flags }, before);

await t.test('the flags select a socket, and the saved one is the default', async (t) => {
  t.equal(choose({}), undefined);
  t.equal(choose({}, hostRuntime)?.socket, hostRuntime.socket);
  t.match(choose({ endpoint: 'unix:///a.sock', cniConfDir: join(dir, 'cni') }, hostRuntime), {
    socket: '/a.sock',
    cniConfDir: join(dir, 'cni'),
  });
  for (const endpoint of ['', 'a.sock', 'unix://a.sock', 'tcp://localhost:2375'])
    t.throws(() => choose({ endpoint }), /must be unix:\/\/\/PATH/u);
  t.throws(() => choose({ cniConfDir: dir }), /requires --container-runtime-endpoint/u);
  t.throws(() => choose({ registryFlag: 'insecure-registry' }, hostRuntime), /the runtime's own configuration/u);
});

await t.test('naru up needs the endpoint, no other runtime and one node', async (t) => {
  const endpoint = `--container-runtime-endpoint=unix://${hostRuntime.socket}`;
  const refused = async (flags: readonly string[], message: RegExp): Promise<unknown> =>
    await t.rejects(runCommand(['up', ...flags], { cwd: dir }), message);
  await refused(['--runtime=remote'], /requires --container-runtime-endpoint/u);
  await refused(['--runtime=containerd', endpoint], /cannot be used with --runtime containerd/u);
  await refused(['--nodes=2', endpoint], /this host is the only node/u);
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
