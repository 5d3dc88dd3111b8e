// Dynamic resource allocation: pod workers with a driver over gRPC, and the registration of drivers.
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import type { Container, Pod, PodSpec, ResourceClaim } from '@naru/api';
import { silentLogger, systemClock, type Clock } from '@naru/component';
import { eventually, VirtualClock } from '@naru/testkit';
import { DraDrivers } from '../src/dra/dra-drivers.ts';
import { PluginWatcher } from '../src/plugins/plugin-watcher.ts';
import { TestDraDriver } from './support/test-dra-driver.ts';
import { TestNode } from './support/test-node.ts';

const GPU = 'gpu.example.com';
const NIC = 'nic.example.com';
const scratch = mkdtempSync(join(tmpdir(), 'kubelet-dra-'));
t.teardown(() => rmSync(scratch, { recursive: true, force: true }));
const newDirectory = (): string => mkdtempSync(join(scratch, 'd'));

async function startDriver(t: Test, options: { name?: string; version?: string } = {}): Promise<TestDraDriver> {
  const driver = await new TestDraDriver({ ...options, endpoint: join(newDirectory(), 'dra.sock') }).start();
  t.teardown(async () => await driver[Symbol.asyncDispose]());
  return driver;
}

/** @param wipe receives the field selector of each deletion of ResourceSlices */
function newDrivers(t: Test, clock: Clock = new VirtualClock(), wipe = (_selector: string): unknown => 0) {
  const stop = new AbortController();
  const { signal } = stop;
  const drivers = new DraDrivers({
    client: { deleteCollection: async (_resource, options) => void wipe(options?.fieldSelector ?? '') },
    nodeName: 'n1',
    onRegistered: () => undefined,
    clock,
    logger: silentLogger(),
    signal,
  });
  t.teardown(() => {
    stop.abort();
    drivers[Symbol.dispose]();
  });
  return { drivers, signal };
}

async function startNode(t: Test, { isolates = true } = {}) {
  const node = new TestNode({ isolates });
  t.teardown(async () => await node[Symbol.asyncDispose]());
  const { drivers } = newDrivers(t);
  const driver = await startDriver(t);
  await drivers.register(driver.info, 'gpu');
  node.draDrivers = drivers;
  await node.start();
  return { node, drivers, driver };
}

/** Stores an allocated claim that is reserved for the pods with these uids. */
function putClaim(node: TestNode, name: string, podUids: readonly string[], { drivers = [GPU], metadata = {} } = {}) {
  const results = drivers.map((driver) => ({ driver, pool: 'n1', device: 'd', request: 'r' }));
  const reservedFor = podUids.map((uid) => ({ resource: 'pods', name: uid, uid }));
  const claim: ResourceClaim = {
    apiVersion: 'resource.k8s.io/v1',
    kind: 'ResourceClaim',
    metadata: { name, namespace: 'default', uid: `${name}-uid`, ...metadata },
    spec: {},
    status: { allocation: { devices: { results } }, reservedFor },
  };
  node.putObject(claim);
}

const container = (name: string, ...claims: { name: string; request?: string }[]): Container => ({
  name,
  image: 'host',
  command: ['x'],
  resources: { claims },
});

/** Creates a pod whose uid is its name, and whose container has the same name and uses all the claims. */
function createPod(node: TestNode, name: string, claims: readonly string[], spec: Partial<PodSpec> = {}): void {
  const resourceClaims = claims.map((each) => ({ name: each, resourceClaimName: each }));
  const containers = [container(name, ...claims.map((each) => ({ name: each })))];
  node.create(name, { resourceClaims, containers, ...spec }, { uid: name });
}

const setStatus = (node: TestNode, name: string, status: Pod['status']): void =>
  node.update(name, (pod) => ({ ...pod, status: { ...pod.status, ...status } }));
const phase = async (node: TestNode, name: string, wanted: string): Promise<void> =>
  await node.until(() => node.status(name).phase === wanted);
const gone = async (node: TestNode, name: string): Promise<void> => await node.until(() => !node.workers.has(name));
/** The CDI devices of each container that was created. */
const injected = (node: TestNode): string[] =>
  node.runtime.configs.map(({ metadata, CDIDevices = [] }) =>
    [metadata.name, ...CDIDevices.map(({ name }) => name)].join(' '),
  );

await t.test('each container gets the CDI devices of the claims and requests that it names', async (t) => {
  const { node, drivers, driver } = await startNode(t);
  const nic = await startDriver(t, { name: NIC, version: 'v1beta1' });
  await drivers.register(nic.info, 'nic');
  const devices = Object.entries({ a: ['a'], b: ['b/large'], any: [] }).map(([id, requestNames]) => ({
    requestNames,
    cdiDeviceIds: [id],
  }));
  driver.prepare = ({ name }) => (name === 'c' ? { devices } : {});
  putClaim(node, 'c', ['p']);
  putClaim(node, 'p-x1', ['p'], {
    drivers: [GPU, NIC],
    metadata: { ownerReferences: [{ uid: 'p', controller: true }] },
  });
  putClaim(node, 'extended', ['p'], { drivers: [NIC] });
  createPod(node, 'p', [], {
    resourceClaims: [
      { name: 'one', resourceClaimName: 'c' },
      { name: 'alias', resourceClaimName: 'c' },
      { name: 'generated', resourceClaimTemplateName: 't' },
      { name: 'unneeded', resourceClaimTemplateName: 't' },
    ],
    containers: [
      container('all', { name: 'one' }, { name: 'alias' }),
      container('a', { name: 'one', request: 'a' }),
      container('b', { name: 'one', request: 'b' }),
      container('generated', { name: 'generated' }, { name: 'unneeded' }),
      container('extended'),
      container('none'),
    ],
  });
  setStatus(node, 'p', {
    resourceClaimStatuses: [{ name: 'generated', resourceClaimName: 'p-x1' }, { name: 'unneeded' }],
    extendedResourceClaimStatus: {
      resourceClaimName: 'extended',
      requestMappings: [{ containerName: 'extended', resourceName: 'example.com/nic', requestName: 'r' }],
    },
  });
  await phase(node, 'p', 'Running');
  t.same(injected(node), [
    'all a b any',
    'a a any',
    'b b any',
    `generated ${NIC}/claim=p-x1`,
    `extended ${NIC}/claim=extended`,
    'none',
  ]);
  node.delete('p');
  await gone(node, 'p');
  t.same(driver.calls, ['prepare c,p-x1', 'unprepare c,p-x1']);
  t.same(nic.calls, ['prepare p-x1,extended', 'unprepare p-x1,extended']);
});

await t.test('a pod gets an Event and no sandbox until its claims are prepared', async (t) => {
  const { node, drivers, driver } = await startNode(t);
  const fails = async (problem: string): Promise<void> => {
    const before = node.messages.length;
    await node.until(() => node.messages.length > before);
    t.same(
      [node.events.at(-1), node.messages.at(-1)],
      ['FailedPrepareDynamicResources', `Failed to prepare dynamic resources: prepare dynamic resources: ${problem}`],
    );
  };
  createPod(node, 'p', ['c'], { resourceClaims: [{ name: 'c', resourceClaimTemplateName: 't' }] });
  await fails('pod "default/p": ResourceClaim not created yet');
  setStatus(node, 'p', { resourceClaimStatuses: [{ name: 'c', resourceClaimName: 'c' }] });
  await fails('fetch ResourceClaim c: configmaps "c" not found');
  putClaim(node, 'c', ['p']);
  await fails('ResourceClaim default/c was not created for Pod default/p (Pod is not owner)');
  const metadata = { ownerReferences: [{ uid: 'p', controller: true }] };
  putClaim(node, 'c', ['other'], { metadata });
  await fails('pod p (p) is not allowed to use ResourceClaim c (c-uid)');
  putClaim(node, 'c', ['p'], { metadata });
  await drivers.deregister(GPU, 'gpu');
  await fails(`DRA driver ${GPU} is not registered`);
  await drivers.register(driver.info, 'gpu');
  driver.prepare = async () => await Promise.reject(new Error('crashed'));
  await fails('NodePrepareResources: rpc error: code = Unknown desc = crashed');
  driver.prepare = () => ({ error: 'too hot' });
  await fails('NodePrepareResources failed for ResourceClaim c: too hot');
  driver.prepare = () => undefined;
  await fails('NodePrepareResources skipped 1 ResourceClaims');
  t.same(node.runtime.calls, []);
  driver.prepare = () => ({});
  await phase(node, 'p', 'Running');
});

await t.test('a failed preparation is undone, and a pod whose driver never registered can be deleted', async (t) => {
  const { node, driver } = await startNode(t);
  driver.prepare = () => ({ error: 'too hot' });
  putClaim(node, 'c', ['p']);
  putClaim(node, 'd', ['q'], { drivers: [GPU, NIC] });
  createPod(node, 'p', ['c']);
  createPod(node, 'q', ['d']);
  await node.until(() => node.events.length >= 2);
  for (const name of ['p', 'q']) node.delete(name);
  for (const name of ['p', 'q']) await gone(node, name);
  t.same([...new Set(driver.calls)], ['prepare c', 'unprepare c']);
});

await t.test('a shared claim is prepared once, and unprepared after the containers of its last pod', async (t) => {
  const { node, driver } = await startNode(t);
  putClaim(node, 'c', ['p', 'q']);
  node.runtime.programs['q'] = { onStop: { ms: 20_000, exitCode: 0 } };
  for (const name of ['p', 'q']) createPod(node, name, ['c']);
  for (const name of ['p', 'q']) await phase(node, name, 'Running');
  for (const name of ['p', 'q']) node.delete(name);
  await gone(node, 'p');
  await node.clock.advance(10_000);
  t.same(driver.calls, ['prepare c']);
  await gone(node, 'q');
  t.same(driver.calls, ['prepare c', 'unprepare c']);
  t.same(injected(node), [`p ${GPU}/claim=c`, `q ${GPU}/claim=c`]);
});

await t.test('a pod is neither terminal nor deleted until its claims are unprepared', async (t) => {
  const { node, driver } = await startNode(t);
  const names = ['completes', 'expires', 'deleted'];
  driver.unprepare = () => ({ error: 'busy' });
  node.runtime.programs['completes'] = { ends: { ms: 2000, exitCode: 0 } };
  for (const name of names) {
    putClaim(node, name, [name]);
    createPod(node, name, [name], name === 'expires' ? { activeDeadlineSeconds: 2 } : { restartPolicy: 'Never' });
  }
  await phase(node, 'deleted', 'Running');
  node.delete('deleted');
  await node.clock.advance(5000);
  for (const name of names) {
    const { phase: reported, reason, containerStatuses } = node.status(name);
    t.same([reported, reason, containerStatuses?.[0]?.ready], ['Running', undefined, false], name);
  }
  driver.unprepare = () => ({});
  await phase(node, 'completes', 'Succeeded');
  await phase(node, 'expires', 'Failed');
  t.equal(node.status('expires').reason, 'DeadlineExceeded');
  await gone(node, 'deleted');
});

await t.test('a claim that replaces one of the same name waits until the old one is unprepared', async (t) => {
  const { node, driver } = await startNode(t);
  putClaim(node, 'c', ['p']);
  createPod(node, 'p', ['c']);
  await phase(node, 'p', 'Running');
  driver.unprepare = () => ({ error: 'busy' });
  node.delete('p', 0);
  putClaim(node, 'c', ['q'], { metadata: { uid: 'new' } });
  createPod(node, 'q', ['c']);
  await node.until(() => node.events.includes('FailedPrepareDynamicResources'));
  t.match(node.messages.join('\n'), /old ResourceClaim with same name c and different UID c-uid still exists/u);
  driver.unprepare = () => ({});
  await phase(node, 'q', 'Running');
  t.same(driver.calls.slice(-2), ['unprepare c', 'prepare c']);
});

await t.test('the next kubelet knows the prepared claims, also those of pods that were force-deleted', async (t) => {
  const { node, drivers, driver } = await startNode(t);
  const names = ['stays', 'forced', 'no-sandbox'];
  const { prepare } = driver;
  driver.prepare = async (claim) => (claim.name === 'no-sandbox' ? { error: 'too hot' } : await prepare(claim));
  for (const name of names) {
    putClaim(node, name, [name]);
    createPod(node, name, [name]);
  }
  for (const name of ['stays', 'forced']) await phase(node, name, 'Running');
  await drivers.deregister(GPU, 'gpu');
  await node.restart(() => {
    for (const name of ['forced', 'no-sandbox']) node.delete(name, 0);
    node.runtime.end('stays-0', 1);
  });
  driver.calls.length = 0;
  await node.until(() => injected(node).length === 3);
  t.equal(injected(node).at(-1), `stays ${GPU}/claim=stays`, 'a container restarts without the driver');
  await drivers.register(driver.info, 'gpu');
  await node.until(() => driver.calls.length === 2);
  t.same(driver.calls.splice(0).toSorted(), ['unprepare forced', 'unprepare no-sandbox']);

  // As after a reboot.
  for (const { id } of await node.runtime.listPodSandbox()) await node.runtime.stopPodSandbox(id);
  await node.until(() => injected(node).length === 4);
  t.same(driver.calls.splice(0), ['prepare stays'], 'the claim is prepared again for a new sandbox');

  for (const [i, damaged] of ['[{"name"', '[{}]'].entries()) {
    await node.restart(() => {
      writeFileSync(join(node.dir, 'dra', 'claims.json'), damaged);
      node.runtime.end(`stays-${i + 2}`, 1);
    });
    await node.until(() => injected(node).length === i + 5);
    t.same([injected(node).at(-1), driver.calls.splice(0)], [`stays ${GPU}/claim=stays`, ['prepare stays']]);
  }
});

await t.test('the process runtime refuses a container that has CDI devices', async (t) => {
  const { node } = await startNode(t, { isolates: false });
  putClaim(node, 'c', ['p']);
  createPod(node, 'p', ['c']);
  await node.until(() => node.events.includes('Failed'));
  t.same(node.status('p').containerStatuses?.[0]?.state?.waiting, {
    reason: 'CreateContainerConfigError',
    message: `the process runtime cannot inject CDI device ${GPU}/claim=c; run the pod on a container node`,
  });
});

await t.test('calls go to the newest plugin of a driver that is reachable', async (t) => {
  const { drivers, signal } = newDrivers(t);
  // Too long for a socket address, as the directory behind a node's /var/lib/kubelet can be.
  const [dir, short] = [join(scratch, 'x'.repeat(100)), join(scratch, 'registry')];
  mkdirSync(dir);
  symlinkSync(dir, short);
  const handlers = { DRAPlugin: drivers };
  await new PluginWatcher({ dir, handlers, clock: new VirtualClock(), logger: silentLogger(), signal }).start();
  const [old, next] = [await startDriver(t), await startDriver(t)];
  const call = async (name: string): Promise<unknown> =>
    await drivers.call(GPU, 'NodePrepareResources', [{ namespace: 'default', name, uid: name }]);
  const first = await old.register(short, 'old.sock');
  await using _second = await next.register(short, 'next.sock');
  await call('a');
  await next[Symbol.asyncDispose]();
  await eventually(async () => await call('b'));
  await first[Symbol.asyncDispose]();
  await eventually(
    async () =>
      await call('c').then(
        () => false,
        (error) => /is down/u.test(String(error)),
      ),
  );
  await next.start();
  await call('d');
  t.same([old.calls[0], next.calls], ['prepare b', ['prepare a', 'prepare d']]);
  await t.rejects(drivers.register({ ...old.info, supportedVersions: ['1.0.0'] }, 'alpha'), {
    message: /^none of services supported by the plugin \(\["1\.0\.0"\]\) are supported by the kubelet/u,
  });
});

await t.test('the ResourceSlices of a driver are deleted when it has been gone for 30 s', async (t) => {
  // Time passes only when the test ends a sleep, so no check of the connection is in progress then.
  let now = 0;
  let asleep = Promise.withResolvers<() => void>();
  const clock: Clock = {
    ...systemClock,
    monotonic: () => now,
    async sleep(ms) {
      await new Promise<void>((wake) => asleep.resolve(wake));
      now += ms;
    },
  };
  const wiped: string[] = [];
  let deletion = Promise.withResolvers<undefined>();
  /** Lets time pass until `seconds` have gone by or slices are deleted. */
  const wait = async (seconds: number): Promise<readonly string[]> => {
    for (const end = now + seconds * 1000; ;) {
      const wake = await Promise.race([asleep.promise, deletion.promise]);
      deletion = Promise.withResolvers();
      if (now >= end || wiped.length > 0) return wiped.splice(0);
      asleep = Promise.withResolvers();
      wake?.();
    }
  };
  const { drivers } = newDrivers(t, clock, (selector) => {
    wiped.push(selector);
    deletion.resolve(undefined);
  });
  const driver = await startDriver(t);
  const ofDriver = [`spec.nodeName=n1,spec.driver=${GPU}`];
  await drivers.register(driver.info, 'a');
  t.same(await wait(40), []);
  await drivers.deregister(GPU, 'a');
  t.same(await wait(25), []);
  await drivers.register(driver.info, 'b');
  t.same(await wait(40), [], 'a restart within the delay keeps them');
  await driver[Symbol.asyncDispose]();
  await eventually(async () => !(await drivers.require(GPU).isReachable()));
  t.same(await wait(25), []);
  t.same(await wait(20), ofDriver, 'a killed driver leaves its registration behind');
  t.same(await wait(40), [], 'they are deleted once');
  await drivers.register(driver.info, 'b');
  await drivers.deregister(GPU, 'b');
  t.same(await wait(40), ofDriver, 'a driver that ran between two checks may have published them again');
});

await t.test('at the start, the ResourceSlices of unregistered drivers are deleted, with retries', async (t) => {
  const clock = new VirtualClock();
  const selectors: string[] = [];
  const { drivers } = newDrivers(t, clock, (selector) => {
    if (selectors.push(selector) === 1) throw new Error('Unauthorized');
  });
  const done = drivers.wipeUnregistered();
  await drivers.register((await startDriver(t)).info, 'a');
  await clock.advance(1000);
  await done;
  t.same(selectors, ['spec.nodeName=n1', `spec.nodeName=n1,spec.driver!=${GPU}`]);
});
