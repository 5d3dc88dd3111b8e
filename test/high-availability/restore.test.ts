// A restore on a spare machine: first as a rehearsal, then after the control plane is lost.
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { requireContainerd } from '../containers/container-cluster.ts';
import { MachineCluster } from './machine-cluster.ts';
import { documented } from './manual-commands.ts';
import { runScenario } from './scenario.ts';

const patient = { deadlineMs: 120_000 };

const { busybox } = await requireContainerd(t);
const cluster = await MachineCluster.boot(['first', 'second', 'spare']);
t.teardown(async () => await cluster[Symbol.asyncDispose]());
const { machines, dir } = cluster;
const archive = join(dir, 'cluster.tar');

/** Runs a web server on a node, with a volume and a load balancer. */
async function deploy(through: string, name: string, node: string): Promise<void> {
  const metadata = { name, labels: { app: name } };
  const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } };
  const pod = {
    nodeSelector: { 'kubernetes.io/hostname': node },
    containers: [{ name, image: 'naru.dev/hello:1', volumeMounts: [{ name, mountPath: '/data' }] }],
    volumes: [{ name, persistentVolumeClaim: { claimName: name } }],
  };
  const service = { type: 'LoadBalancer', selector: { app: name }, ports: [{ port: 80, targetPort: 8080 }] };
  const items = Object.entries({ PersistentVolumeClaim: claim, Pod: pod, Service: service }).map(([kind, spec]) => ({
    apiVersion: 'v1',
    kind,
    metadata,
    spec,
  }));
  writeFileSync(join(dir, 'objects.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
  await eventually(async () => await cluster.kubectl(through, 'apply', '-f', 'objects.json'), patient);
}

/** Waits until a client reaches a Service at its pool address. @returns that address */
async function reach(through: string, name: string): Promise<string> {
  return await eventually(async () => {
    const address = await cluster.get(through, '{.status.loadBalancer.ingress[0].ip}', 'service', name);
    await machines.within('client', 'timeout', '3', busybox, 'wget', '-qO-', `http://${address}/`);
    return address;
  }, patient);
}

const volumesOf = (machine: string): readonly string[] =>
  globSync(join(machines.dataDirOf(machine), 'node-1', 'local-volumes', 'pvc-*'));
let address = '';

await runScenario(t, cluster, {
  'a copy leaves the pool to a cluster that still answers, even without --force': async (t) => {
    const addresses = { '192.168.1.10': machines.addressOf('first'), '192.168.1.': '198.51.100.' };
    await machines.naru('first', ...(await documented('up --runtime', addresses)), '--nodes=1', '--apiservers=1');
    await deploy('first', 'old', 'node-1');
    await reach('first', 'old');
    await machines.naru('first', 'backup', archive, '--volumes');
    t.match((await machines.naruOutput('spare', 'restore', archive)).stderr, /This copy has no load balancer pool/u);
    t.notMatch(readFileSync(join(machines.dataDirOf('spare'), 'cluster.json'), 'utf8'), /loadBalancerPool/u);
    await machines.naru('spare', 'reset', '--volumes');
  },

  "a joined machine's backup restores its node's name, its volume and the load balancer's address": async (t) => {
    await machines.naru('second', ...(await cluster.invite('first')));
    await deploy('first', 'db', 'second');
    address = await reach('first', 'db');
    writeFileSync(join(volumesOf('second')[0] ?? '', 'orders'), '42');
    await machines.naru('second', 'backup', archive, '--volumes');
    await machines.powerOff('first');
    await machines.wipe('second');

    const { stderr } = await machines.naruOutput('spare', 'restore', archive);
    t.match(stderr, /not on this machine:\n {2}default\/old \(on node-1\)\n.*replaces the one at .* join first /su);
    await machines.naru('spare', 'up', '--detach');
    t.equal(await reach('spare', 'db'), address);
    t.equal(readFileSync(join(volumesOf('spare')[0] ?? '', 'orders'), 'utf8'), '42');
  },

  'the first machine joins the restored cluster at its new address, and deletes no data': async (t) => {
    await machines.boot('first');
    const kept = volumesOf('first');
    t.match(await machines.naru('first', ...(await cluster.invite('spare'))), /kept the previous data of kv-1 /u);
    await cluster.survives('first', '0 of 2');
    t.same([kept.length, volumesOf('first')], [1, kept]);
    await deploy('first', 'new', 'first');
    t.not(await reach('first', 'new'), address);
  },
});
