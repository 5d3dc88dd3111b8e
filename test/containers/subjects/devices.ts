// Dynamic resource allocation, from a ResourceClaimTemplate to the device in a container. The driver runs in this process.
import assert from 'node:assert';
import { mkdirSync, readdirSync, rmdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import { eventually, type ProcessCluster } from '@naru/testkit';
import { TestDraDriver } from '../../../packages/kubelet/test/support/test-dra-driver.ts';
import { apply, container, field } from '../container-cluster.ts';

const CDI_DIRECTORY = '/var/run/cdi';
const DRIVER = 'gpu.example.com';
const apiVersion = 'resource.k8s.io/v1';

const slice = (driver: string, nodeName: string): object => ({
  apiVersion,
  kind: 'ResourceSlice',
  metadata: { name: `${nodeName}-${driver}` },
  spec: { driver, nodeName, pool: { name: nodeName, generation: 1, resourceSliceCount: 1 }, devices: [{ name: 'd0' }] },
});

const pod = (name: string): object => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name },
  spec: {
    terminationGracePeriodSeconds: 1,
    resourceClaims: [{ name: 'gpu', resourceClaimTemplateName: 'gpu' }],
    containers: [
      container('main', 'trap exit TERM; sleep 1000 & wait', { resources: { claims: [{ name: 'gpu' }] } }),
      container('other', 'trap exit TERM; sleep 1000 & wait'),
    ],
  },
});

/** A device on node-1, and a pod whose container `main` claims it. */
export function podWithDevice(name: string): readonly object[] {
  const selectors = [{ cel: { expression: `device.driver == "${DRIVER}"` } }];
  const requests = [{ name: 'r', exactly: { deviceClassName: 'gpu' } }];
  return [
    slice(DRIVER, 'node-1'),
    { apiVersion, kind: 'DeviceClass', metadata: { name: 'gpu' }, spec: { selectors } },
    { apiVersion, kind: 'ResourceClaimTemplate', metadata: { name: 'gpu' }, spec: { spec: { devices: { requests } } } },
    pod(name),
  ];
}

export async function testDevices(t: Test, cluster: ProcessCluster): Promise<void> {
  const root = join(cluster.dataDir, 'node-1');
  const kind = `example.com/gpu${cluster.portBase}`;
  const specFile = join(CDI_DIRECTORY, `naru-test-${cluster.portBase}.json`);
  const isNewDirectory = mkdirSync(CDI_DIRECTORY, { recursive: true }) !== undefined;
  t.teardown(async () => {
    rmSync(specFile, { force: true });
    if (isNewDirectory && readdirSync(CDI_DIRECTORY).length === 0) rmdirSync(CDI_DIRECTORY);
    await cluster.kubectl('delete', 'resourceslices,deviceclasses,resourceclaimtemplates', '--all');
  });
  mkdirSync(join(root, 'plugins'), { recursive: true });
  await using driver = await new TestDraDriver({ endpoint: join(root, 'plugins', 'gpu.sock') }).start();
  // The path that a driver in a pod would report.
  Object.assign(driver.info, { endpoint: '/var/lib/kubelet/plugins/gpu.sock' });
  driver.prepare = ({ name, uid }) => {
    const containerEdits = {
      env: [`CLAIM=${name}`],
      deviceNodes: [{ path: '/dev/gpu', hostPath: '/dev/zero' }],
      mounts: [{ hostPath: specFile, containerPath: '/spec.json', options: ['bind', 'ro'] }],
    };
    writeFileSync(specFile, JSON.stringify({ cdiVersion: '0.5.0', kind, devices: [{ name: uid, containerEdits }] }));
    return { devices: [{ requestNames: ['r'], cdiDeviceIds: [`${kind}=${uid}`] }] };
  };
  driver.unprepare = () => {
    rmSync(specFile, { force: true });
    return {};
  };
  await using _ = await driver.register(join(root, 'plugins_registry'));

  await apply(
    cluster,
    ...['node-1', 'node-2'].map((node) => slice('gone.example.com', node)),
    ...podWithDevice('first'),
  );
  const version = await field(cluster, 'node node-1', '.status.nodeInfo.containerRuntimeVersion');
  /** Checks the pod's device, or with containerd 1.6 its refusal. Returns the name of its claim. */
  const checkDevice = async (name: string): Promise<string> => {
    await eventually(async () => (await field(cluster, `pod ${name}`, '..running.startedAt')) !== '');
    const claim = await field(cluster, `pod ${name}`, '.status.resourceClaimStatuses[0].resourceClaimName');
    if (version.startsWith('containerd://1.6.')) {
      const message = await field(cluster, `pod ${name}`, '..waiting.message');
      t.match(
        message,
        /^CDI device \S+ needs containerd 1\.7\.2 or later/u,
        `${name} does not start without its device`,
      );
      return claim;
    }
    await cluster.kubectl('wait', '--for=condition=Ready', `pod/${name}`, '--timeout=60s');
    const script = 'echo $CLAIM; head -c 3 /dev/gpu | wc -c; ls /spec.json; true';
    const seen = async (by: string): Promise<string> =>
      (await cluster.kubectl('exec', name, `--container=${by}`, '--', 'sh', '-c', script)).trim();
    t.same([await seen('main'), await seen('other')], [`${claim}\n3\n/spec.json`, '0'], `${name} has its device`);
    return claim;
  };
  const first = await checkDevice('first');
  await apply(cluster, pod('second'));
  await eventually(async () => (await field(cluster, 'pod second', '..conditions[*].reason')) === 'Unschedulable');

  const ids = async (): Promise<string> => await field(cluster, 'pod first', '..containerID');
  const before = await ids();
  await cluster.naru('restart', 'kubelet-1');
  await eventually(async () =>
    assert.equal(
      await field(cluster, 'resourceslices', '.items[*].metadata.name'),
      `node-1-${DRIVER} node-2-gone.example.com`,
    ),
  );
  await eventually(async () => await cluster.kubectl('exec', 'first', '--container=other', '--', 'true'));
  t.same([await ids(), driver.calls], [before, [`prepare ${first}`]], 'the pod survives a restart of the kubelet');

  await cluster.kubectl('delete', 'pod', 'first');
  const second = await checkDevice('second');
  await cluster.kubectl('delete', 'pod', 'second');
  t.same(driver.calls, [`prepare ${first}`, `unprepare ${first}`, `prepare ${second}`, `unprepare ${second}`]);
}
