// `naru join --control-plane` with an external etcd, which runs on a machine of its own.
import { globSync } from 'node:fs';
import t from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { ensureEtcd } from '../../scripts/programs.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { awaitAllPods, deployApplication, type Application } from './application.ts';
import { MachineCluster } from './machine-cluster.ts';
import { failMachine } from './machine-failure.ts';
import { documented } from './manual-commands.ts';
import { runScenario } from './scenario.ts';

await requireContainerd(t);

const etcd = await ensureEtcd();
const controlPlane = ['first', 'second'];
const cluster = await MachineCluster.boot([...controlPlane, 'etcd']);
t.teardown(async () => await cluster[Symbol.asyncDispose]());
const { machines } = cluster;
let application: Application;

await runScenario(t, cluster, {
  'a machine that joins the control plane runs everything but a store member': async (t) => {
    const url = `http://${machines.addressOf('etcd')}:2379`;
    const flags = [`--data-dir=${machines.dataDirOf('etcd')}`, `--listen-client-urls=${url}`];
    await machines.within(
      'etcd',
      'sh',
      '-c',
      '"$@" > etcd.log 2>&1 &',
      'sh',
      etcd,
      ...flags,
      `--advertise-client-urls=${url}`,
    );
    await eventually(async () => await machines.within('etcd', 'curl', '--fail', '--noproxy', '*', `${url}/health`));
    const up = await documented('up --runtime', {
      '192.168.1.10': machines.addressOf('first'),
      '192.168.1.': '198.51.100.',
    });
    await machines.naru('first', ...up, '--nodes=1', '--apiservers=1', `--etcd-servers=${url}`);
    application = await deployApplication(cluster, 'first');
    await machines.naru('second', ...(await cluster.invite('first')));
    await cluster.survives('second', '1 of 2');
    t.same((await cluster.processes('second')).map((row) => row['ROLE'] ?? '').toSorted(), [
      'apiserver',
      'cluster-dns',
      'containerd',
      'controller-manager',
      'ingress',
      'kube-proxy',
      'kubelet',
      'metrics-server',
      'scheduler',
    ]);
    t.same(globSync('*/kv-*', { cwd: cluster.dir }), []);
    t.equal((await cluster.members('second')).length, 1, 'etcd has no new member');
    await awaitAllPods(cluster, 'second', application.loadBalancer);
  },

  'the cluster survives the loss of the first machine': async (t) => {
    const whileOff = async (): Promise<void> => {
      await cluster.kubectl('second', 'create', 'deployment', 'later', '--image=naru.dev/hello:1');
      await eventually(
        async () => (await cluster.get('second', '{.items[*].spec.nodeName}', 'pods', '--selector=app=later')) !== '',
      );
      t.pass('the standby controller manager and scheduler have taken over');
    };
    await failMachine(t, cluster, { victim: 'first', controlPlane, workers: [], application, whileOff });
    for (const each of controlPlane) t.same(await cluster.lostWrites(each), [], `${each} has all acknowledged writes`);
  },
});
