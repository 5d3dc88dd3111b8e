// `naru upgrade` of a control-plane machine and a worker that run under the previous release, and then under this version.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { containing, type Test } from '@naru/testkit/tap';
import { containerNetwork } from '../../packages/naru/src/spec/container-network.ts';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';
import { BUSYBOX_IMAGE as image, loadBusybox } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { startMachines } from '../containers/machines.ts';
import { ensureRelease } from '../../scripts/earlier-commit.ts';
import { newestRelease } from '../../scripts/releases.ts';
import { underTraffic } from '../e2e/steady-requests.ts';
import { zombiesOf } from '../e2e/zombies.ts';

await requireContainerd(t);
const release = await ensureRelease(newestRelease.version);

const names = ['first', 'worker'] as const;
const { machines, dir, portBase } = await startMachines(t, names);
const kubectl = async (...args: readonly string[]): Promise<string> => await machines.kubectl('first', ...args);
const routesOf = async (machine: string): Promise<string> =>
  await machines.within(machine, 'ip', '-4', 'route', 'show', 'table', 'all');
const pristineRoutes = await Promise.all(names.map(routesOf));

const network = containerNetwork({ portBase, nodes: 1 });
const clusterIP = network.serviceCidr.replace('0.0/16', '0.80');
const pod = (nodeName: string) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: `on-${nodeName}`, labels: { app: 'web' } },
  spec: {
    nodeName,
    terminationGracePeriodSeconds: 1,
    containers: [
      {
        name: 'web',
        image,
        command: ['sh', '-c', 'hostname > /www/index.html; exec httpd -f -p 8080 -h /www'],
        volumeMounts: [{ name: 'www', mountPath: '/www' }],
        readinessProbe: { exec: { command: ['true'] }, periodSeconds: 1, timeoutSeconds: 30, failureThreshold: 1 },
        livenessProbe: { httpGet: { port: 8080 }, periodSeconds: 1, timeoutSeconds: 30 },
      },
    ],
    volumes: [{ name: 'www', emptyDir: { medium: 'Memory' } }],
  },
});
const service = {
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'web' },
  spec: {
    type: 'NodePort',
    clusterIP,
    selector: { app: 'web' },
    ports: [{ port: 80, targetPort: 8080, nodePort: 30_731 }],
  },
};
const throughKernel = [`http://${clusterIP}/`, `http://${machines.addressOf('worker')}:30731/`];
const throughUserspace = [
  `http://${machines.addressOf('first')}:30731/`,
  `dns://${network.dnsServiceIp}/web.default.svc.cluster.local`,
];

/** Changes if a container restarts, or a pod is ever not ready. */
const podState = async (): Promise<string> =>
  await kubectl(
    'get',
    'pods',
    '-o',
    'jsonpath={range .items[*]}{.status.podIP} {.status.containerStatuses[0].containerID} {.status.conditions[?(@.type=="Ready")].status} {.status.conditions[?(@.type=="Ready")].lastTransitionTime}{"\\n"}{end}',
  );
const pidsOf = async (machine: string): Promise<readonly number[]> =>
  (await new ControlClient(machines.dataDirOf(machine)).status()).processes.flatMap(({ pid }) => pid ?? []);

async function upgradeAll(test: Test, targets: readonly string[], from: RegExp): Promise<void> {
  const before = await podState();
  const upgrade = async (): Promise<void> => {
    for (const machine of names) {
      const old = await pidsOf(machine);
      test.match(await machines.naru(machine, 'upgrade'), from);
      const now = await pidsOf(machine);
      test.strictSame(
        [now.length, now.filter((pid) => old.includes(pid))],
        [old.length, []],
        `${machine}: every process has a new PID`,
      );
      const { supervisorPid } = await new ControlClient(machines.dataDirOf(machine)).status();
      test.strictSame(await zombiesOf(supervisorPid), [], `${machine}: no zombies`);
    }
  };
  const inWorker = ['nsenter', `--net=/run/netns/${machines.namespaceOf('worker')}`];
  for (const { target, failures } of await underTraffic(targets, upgrade, inWorker))
    test.strictSame(failures, [], target);
  test.equal(await podState(), before, 'the pods are unchanged', { events: await kubectl('get', 'events') });
  test.equal(await kubectl('exec', 'on-worker', '--', 'cat', '/www/index.html'), 'on-worker\n');
}

await t.test('machines of the previous release are taken over, and their containers keep running', async (t) => {
  for (const each of names) machines.install(each, release);
  const flags = ['--nodes=1', '--runtime=containerd', `--listen=${machines.addressOf('first')}`];
  await machines.naru('first', 'up', '--detach', `--port-base=${portBase}`, ...flags);
  const [, ...words] = (await machines.naru('first', 'token', 'create')).trim().split(' ');
  await machines.naru('worker', ...words, '--detach', '--node-name=worker');
  for (const each of names) await loadBusybox(async (...args) => await machines.naru(each, ...args));
  const manifest = join(dir, 'web.json');
  await writeFile(
    manifest,
    JSON.stringify({ apiVersion: 'v1', kind: 'List', items: [pod('node-1'), pod('worker'), service] }),
  );
  await kubectl('apply', '-f', manifest);
  await kubectl('wait', 'pod', '--all', '--for=condition=Ready', '--timeout=120s');
  for (const each of names) machines.install(each);
  await upgradeAll(t, [...throughKernel, ...throughUserspace], containing(`upgrading from ${newestRelease.version}`));
});

await t.test('an upgrade from this version fails no request through the kernel or a userspace proxy', async (t) => {
  await upgradeAll(t, [...throughKernel, ...throughUserspace], /upgrading from \d/u);
});

await t.test('the routes of the previous release are removed with the machines', async (t) => {
  for (const each of names.toReversed()) await machines.naru(each, 'down', '--grace-period=0s');
  t.strictSame(await Promise.all(names.map(routesOf)), pristineRoutes);
});
