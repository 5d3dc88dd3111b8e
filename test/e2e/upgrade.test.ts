// `naru upgrade` on a hardened cluster whose pods are processes.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { describeCluster } from '../../packages/naru/src/machine/describe-machine.ts';
import { resolveOptions } from '../../packages/naru/src/machine/saved-options.ts';
import { processStartTime } from '../../packages/naru/src/host/processes/process-table.ts';
import { portOffsets } from '../../packages/naru/src/spec/ports.ts';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';
import { nodePortOf } from './node-port.ts';
import { underTraffic } from './steady-requests.ts';
import { zombiesOf } from './zombies.ts';

const hardening = [
  'apiserver.anonymous-auth=false',
  'apiserver.enable-admission-plugins=DenyServiceExternalIPs,OwnerReferencesPermissionEnforcement',
  'apiserver.tls-min-version=VersionTLS13',
  'kubelet.read-only-port=0',
];
await using cluster = await ProcessCluster.start({
  flags: ['--nodes=1', '--host-images=busybox', `--extra-config=${hardening.join()}`],
  commandTimeoutMs: 400_000,
});
const { portBase } = cluster;
const client = new ControlClient(cluster.dataDir);
const pids = async (): Promise<Record<string, number | undefined>> =>
  Object.fromEntries((await client.status()).processes.map(({ name, pid }) => [name, pid]));

const serve = `require('http').createServer((_, r) => r.end(String(process.pid))).listen(8080, process.env.POD_IP)`;
const env = [{ name: 'POD_IP', valueFrom: { fieldRef: { fieldPath: 'status.podIP' } } }];
const container = { name: 'web', image: 'host', command: [process.execPath, '-e', serve], env };
const ports = [{ port: 8000, targetPort: 8080, nodePort: nodePortOf(portBase) }];
const backend = { service: { name: 'web', port: { number: 8000 } } };
const items = [
  { apiVersion: 'v1', kind: 'Pod', spec: { containers: [container] } },
  { apiVersion: 'v1', kind: 'Service', spec: { type: 'NodePort', selector: { app: 'web' }, ports } },
  { apiVersion: 'networking.k8s.io/v1', kind: 'Ingress', spec: { defaultBackend: backend } },
].map((each) => ({ ...each, metadata: { name: 'web', labels: { app: 'web' } } }));
await cluster.kubectlResult(['apply', '-f-'], { input: JSON.stringify({ apiVersion: 'v1', kind: 'List', items }) });
const nodePort = `http://127.0.0.1:${nodePortOf(portBase)}/`;
const podPid = async (): Promise<string> => await (await fetch(nodePort, { headers: { connection: 'close' } })).text();
const firstPodPid = await eventually(podPid, { deadlineMs: 120_000 });

/** Edits the saved options, which the next supervisor reads. @returns a function that undoes it */
async function editOptions(change: object): Promise<() => Promise<void>> {
  const file = join(cluster.dataDir, 'cluster.json');
  const text = await readFile(file, 'utf8');
  await writeFile(file, JSON.stringify({ ...(JSON.parse(text) as object), ...change }));
  return async () => await writeFile(file, text);
}

await t.test('a restart that would lose the quorum is refused before anything changes', async (t) => {
  await cluster.naru('kill', 'kv-2');
  const before = await client.status();
  await t.rejects(
    cluster.naru('upgrade'),
    /restarting kv-1 would lose the store's quorum, because kv-2 is down.*--force/u,
  );
  t.strictSame(await client.status(), before);
});

await t.test('a configuration that the new API server rejects is reported before anything stops', async (t) => {
  const file = join(cluster.dataDir, 'encryption.json');
  const resources = ['*.*', 'secrets'].map((name) => ({ resources: [name], providers: [{ identity: {} }] }));
  await writeFile(
    file,
    JSON.stringify({ kind: 'EncryptionConfiguration', apiVersion: 'apiserver.config.k8s.io/v1', resources }),
  );
  const undo = await editOptions({ extraConfig: [`apiserver.encryption-provider-config=${file}`] });
  const before = await client.status();
  await t.rejects(cluster.naru('upgrade', '--force'), /nothing was stopped\n.*"secrets" is masked by earlier rule/u);
  await undo();
  t.strictSame(await client.status(), before);
});

await t.test('the upgrade stops at a process that does not start, and the old one keeps serving', async (t) => {
  const before = await pids();
  const undo = await editOptions({ extraConfig: ['apiserver.bind-address=192.0.2.1'] });
  await t.rejects(
    cluster.naru('upgrade', '--force'),
    /apiserver-1 did not become healthy \(exit status 1; the old process keeps running\).*\nNot restarted yet: apiserver-2, /u,
  );
  await undo();
  const after = await pids();
  t.strictSame(
    Object.keys(after).filter((name) => after[name] !== before[name]),
    ['kv-1', 'kv-2', 'kv-3'],
  );
});

await t.test('an adopted process that crashes is restarted', async (t) => {
  const { scheduler = 0 } = await pids();
  process.kill(scheduler, 'SIGKILL');
  await eventually(async () => ![undefined, scheduler].includes((await pids())['scheduler']), { deadlineMs: 60_000 });
  t.match(
    (await client.status()).processes.find(({ name }) => name === 'scheduler'),
    { restarts: 1, exit: 'SIGKILL' },
  );
});

await t.test('a new supervisor that fails to start leaves the processes and the pods running', async (t) => {
  const before = Object.values(await pids());
  // Only `naru up` rejects this combination.
  const undo = await editOptions({ egress: true });
  await t.rejects(cluster.naru('upgrade'), /the new supervisor exited.*\nThe pods keep running/u);
  await undo();
  for (const pid of before) t.ok(await processStartTime(pid ?? 0));
  t.equal(await podPid(), firstPodPid);
});

await t.test('a repeated upgrade restarts every process without a failed request', async (t) => {
  const table = await readFile(join(cluster.dataDir, 'processes.json'), 'utf8');
  const old = (JSON.parse(table) as readonly { pid: number }[]).map(({ pid }) => pid);
  const clusterIP = await cluster.kubectl('get', 'service', 'web', '-o', 'jsonpath={.spec.clusterIP}');
  const targets = [
    nodePort,
    `http://${clusterIP}:8000/`,
    `http://127.0.0.1:${portBase + portOffsets.ingressHttp}/`,
    `dns://127.0.0.1:${portBase + portOffsets.clusterDns}/web.default.svc.cluster.local`,
  ];
  let output = '';
  const tallies = await underTraffic(targets, async () => void (output = await cluster.naru('upgrade')));
  for (const { target, failures } of tallies) t.strictSame(failures, [], target);
  const { processes } = describeCluster(await resolveOptions(cluster.dataDir, {}));
  const restarted = [...output.matchAll(/\] (\S+) restarted/gu)].map(([, name]) => name);
  t.strictSame(
    restarted,
    processes.map(({ name }) => name),
  );
  t.match(output, /all \d+ processes run \d+\.\d+/u);
  for (const pid of old) t.equal(await processStartTime(pid), undefined);
  t.equal(await podPid(), firstPodPid);
});

await t.test("an upgrade replaces a hung process, keeps the supervisor's PID, and leaves no zombies", async (t) => {
  const { supervisorPid } = await client.status();
  const hung = (await pids())['cluster-dns'];
  assert.ok(hung);
  process.kill(hung, 'SIGSTOP');
  await cluster.naru('upgrade');
  t.equal(await processStartTime(hung), undefined);
  t.match(await client.status(), { supervisorPid, ready: true, dashboardUrl: String });
  t.strictSame(await zombiesOf(supervisorPid), []);
  t.equal(await podPid(), firstPodPid);
});

await t.test('`naru up` after a crash of the supervisor keeps the pods', async (t) => {
  process.kill((await client.status()).supervisorPid, 'SIGKILL');
  await eventually(async () => !(await client.isRunning()));
  await cluster.up();
  t.equal(await eventually(podPid, { deadlineMs: 60_000 }), firstPodPid);
  await cluster.naru('down');
  await t.rejects(cluster.naru('upgrade'), /no cluster is running .* starts it with the installed version/u);
});

await t.test('an upgrade and a start list the workloads whose image is no longer in --host-images', async (t) => {
  await cluster.up();
  const marker = join(cluster.dataDir, 'marker');
  const lifecycle = { preStop: { exec: { command: ['touch', marker] } } };
  const containers = [{ name: 'main', image: 'busybox', command: ['sleep', '600'], lifecycle }];
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'listed' }, spec: { containers } };
  await cluster.kubectlResult(['apply', '-f-'], { input: JSON.stringify(pod) });
  await cluster.kubectl('wait', '--for=condition=Ready', 'pod/listed', '--timeout=60s');
  const state = async (): Promise<string> =>
    await cluster.kubectl('get', 'pod/listed', '-o', 'jsonpath={.status.containerStatuses[0].state}');
  const running = await state();
  await editOptions({ hostImages: undefined });
  const listed = /would run on this host:\n {2}default: pod\/listed \(busybox\)\n.* up --host-images /u;
  t.match(await cluster.naru('upgrade'), listed);
  t.equal(await state(), running, 'the adopted container keeps running');
  await cluster.naru('down');
  t.notOk(existsSync(marker), 'its preStop hook does not run');
  t.match(await cluster.up(), listed);
  await eventually(async () => assert.match(await state(), /ErrImageNeverPull/u), { deadlineMs: 60_000 });
  await cluster.naru('down');
  t.notMatch(await cluster.up(['--host-images=*']), /would run on this host/u);
  await eventually(async () => assert.match(await state(), /running/u), { deadlineMs: 60_000 });
  await cluster.naru('down');
  t.ok(existsSync(marker));
});
