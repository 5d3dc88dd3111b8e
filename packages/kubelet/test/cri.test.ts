// The CRI adapter, and the runtime features that pods can use.
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Pod, PodSpec, Stored } from '@naru/api';
import { silentLogger, systemClock } from '@naru/component';
import t from '@naru/testkit/tap';
import { GrpcServer } from '../src/grpc/grpc-server.ts';
import { refuseGroupsPolicy, userNamespaceProblem } from '../src/plan/runtime-features.ts';
import { LinuxPods } from '../src/pod/linux-pods.ts';
import { PodCgroups } from '../src/pod/pod-cgroups.ts';
import { userNamespaceOf } from '../src/pod/user-namespaces.ts';
import { openRuntime, type OpenedRuntime } from '../src/runtime/open-runtime.ts';
import type { ContainerConfig, PodSandboxConfig } from '../src/runtime-service.ts';

const dir = mkdtempSync(join(tmpdir(), 'kubelet-cri-'));
t.teardown(() => rmSync(dir, { recursive: true, force: true }));

const newPod = (spec: Partial<PodSpec>): Stored<Pod> => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'p', namespace: 'default', uid: 'uid-1' },
  spec: { containers: [{ name: 'main', image: 'x' }], ...spec },
});

/** A runtime that answers Status with `features`. */
async function open(
  name: string,
  features: object,
): Promise<{ readonly opened: OpenedRuntime; readonly server: GrpcServer; readonly created: unknown[] }> {
  const path = join(dir, `${name}.sock`);
  const created: unknown[] = [];
  const service = { proto: 'cri-v1.proto', package: 'runtime.v1', name: 'RuntimeService' };
  const conditions = ['RuntimeReady', 'NetworkReady'].map((type) => ({ type, status: true }));
  const server = await GrpcServer.listen(path, service, {
    Version: () => ({ runtimeName: 'fake', runtimeVersion: '1' }),
    Status: () => ({ status: { conditions }, ...features }),
    ListContainers: () => ({}),
    CreateContainer: ({ config }) => {
      created.push(config);
      return { containerId: 'c' };
    },
  });
  const opened = openRuntime('remote', {
    rootDir: dir,
    nodeName: 'n',
    nodeIP: '127.0.0.1',
    path: '',
    runtimeVersion: '',
    containerRuntimeEndpoint: `unix://${path}`,
    clock: systemClock,
    logger: silentLogger(),
  });
  await opened.start();
  await opened.available;
  return { opened, server, created };
}

await t.test('runtime features come from the CRI status, and an older runtime has none', async (t) => {
  const old = await open('old', {});
  const can = { recursiveReadOnlyMounts: true, userNamespaces: true };
  const runtimeHandlers = [{ name: 'runc', features: can }, { name: '', features: can }, { name: 'vm' }];
  const recent = await open('recent', { runtimeHandlers, features: { supplementalGroupsPolicy: true } });
  t.same(old.opened.features(), { handlers: [] });
  t.same(recent.opened.features(), {
    handlers: [
      { name: '', features: can },
      { name: 'runc', features: can },
      { name: 'vm', features: { recursiveReadOnlyMounts: false, userNamespaces: false } },
    ],
    supplementalGroupsPolicy: true,
  });

  const problem = (opened: OpenedRuntime, handler: string): string | undefined =>
    userNamespaceProblem(newPod({ hostUsers: false }), opened.features(), handler);
  t.equal(problem(recent.opened, ''), undefined);
  t.equal(problem(old.opened, ''), "can't set `spec.hostUsers: false`, runtime does not support user namespaces");
  const noUsers = (handler: string): string =>
    `can't set \`spec.hostUsers: false\`, RuntimeClass handler "${handler}" does not support user namespaces`;
  t.equal(problem(recent.opened, 'vm'), noUsers('vm'));
  t.equal(problem(recent.opened, 'none'), `${noUsers('none')}: the handler "none" is not known`);
  t.equal(userNamespaceProblem(newPod({}), old.opened.features(), ''), undefined);

  const strict = newPod({ securityContext: { supplementalGroupsPolicy: 'Strict' } });
  t.equal(refuseGroupsPolicy(strict, recent.opened.features()), undefined);
  t.same(refuseGroupsPolicy(strict, old.opened.features()), {
    reason: 'SupplementalGroupsPolicyNotSupported',
    message: 'SupplementalGroupsPolicy=Strict is not supported in this node',
  });
  t.equal(refuseGroupsPolicy(newPod({}), old.opened.features()), undefined);
  for (const { opened, server } of [old, recent]) {
    await opened.runtime[Symbol.asyncDispose]();
    await server[Symbol.asyncDispose]();
  }
});

await t.test('a container config is translated into a CRI CreateContainer request', async (t) => {
  const { opened, server, created } = await open('words', {});
  const users = userNamespaceOf(join(dir), 'words');
  const sandbox = { logDirectory: dir, metadata: { uid: 'words' }, labels: {} } as unknown as PodSandboxConfig;
  const image = { image: 'sha256:1', userSpecifiedImage: 'data:1', runtimeHandler: 'runc', annotations: { a: 'b' } };
  const config: ContainerConfig = {
    metadata: { name: 'main', attempt: 0 },
    image: 'app:1',
    command: [],
    args: [],
    workingDir: '',
    envs: [{ key: 'GREETING', value: 'grüß Gott' }],
    mounts: [
      {
        containerPath: '/data',
        hostPath: '',
        readonly: true,
        image,
        imageSubPath: 'part',
        uidMappings: users.uids ?? [],
        gidMappings: users.gids ?? [],
      },
    ],
    labels: {},
    annotations: {},
    logPath: 'main/0.log',
    stopSignal: 'SIGRTMIN+3',
  };
  await opened.runtime.createContainer('s', config, sandbox);
  t.match(created, [
    {
      envs: [{ key: 'GREETING', value: Buffer.from('grüß Gott') }],
      mounts: [{ image, imageSubPath: 'part', uidMappings: users.uids, gidMappings: users.gids }],
      stopSignal: 'SIGRTMINPLUS3',
    },
  ]);
  await opened.runtime[Symbol.asyncDispose]();
  await server[Symbol.asyncDispose]();
});

await t.test('a pod with a user namespace keeps its own ID range until its directory is removed', (t) => {
  const podsDir = join(dir, 'pods');
  const cgroups = new PodCgroups({ root: '/', runtimeDriver: () => undefined, pods: () => [], logger: silentLogger() });
  const options = { cgroupRoot: '/', resolvConf: '', seccompProfileRoot: '', clusterDomain: '', clusterDNS: [] };
  mkdirSync(podsDir);
  const usersOf = (pod: Stored<Pod>): unknown =>
    new LinuxPods(options, podsDir, cgroups).sandbox(pod).linux?.securityContext.namespaceOptions.usernsOptions;
  const pod = newPod({ hostUsers: false });
  const range = { hostId: Number, containerId: 0, length: 65_536 };
  const given = usersOf(pod);
  t.match(given, { mode: 'POD', uids: [range], gids: [range] });
  t.same(usersOf(pod), given, 'the range survives a kubelet restart');
  t.same(usersOf(newPod({})), { mode: 'NODE' });

  const firstOf = (uid: string): number => userNamespaceOf(podsDir, uid).uids?.[0]?.hostId ?? 0;
  const starts = Array.from({ length: 50 }, (_, i) => firstOf(`pod-${i}`));
  t.equal(new Set(starts).size, starts.length);
  t.ok(starts.every((start) => start > 0 && start % 65_536 === 0 && start + 2 * 65_536 <= 2 ** 32));
  t.end();
});
