// Three control-plane machines in Linux namespaces, of which one dies. test/high-availability has the other failures.
import t from '@naru/testkit/tap';
import { firstSuccessMs, nowMs } from '../high-availability/attempts.ts';
import { MachineCluster } from '../high-availability/machine-cluster.ts';
import { documented } from '../high-availability/manual-commands.ts';
import { printDuration, runScenario } from '../high-availability/scenario.ts';
import { requireContainerd } from './container-cluster.ts';

await requireContainerd(t);
const survivors = ['second', 'third'];
const cluster = await MachineCluster.boot(['first', ...survivors]);
t.teardown(async () => await cluster[Symbol.asyncDispose]());
const { machines } = cluster;

await runScenario(t, cluster, {
  'two machines join the control plane, and each of the three has one voter': async (t) => {
    const addresses = { '192.168.1.10': machines.addressOf('first'), '192.168.1.': '198.51.100.' };
    await machines.naru('first', ...(await documented('up --runtime', addresses)), '--nodes=1', '--apiservers=1');
    const join = await cluster.invite('first');
    for (const each of survivors) await machines.naru(each, ...join);
    for (const each of ['first', ...survivors]) await cluster.checkOneVoterEach(t, each);
  },

  'writes continue when the first machine dies, and no acknowledged write is lost': async (t) => {
    await using writes = cluster.probes();
    await using doomed = cluster.probes();
    await writes.add({ machine: 'client' }, await cluster.writesTo(survivors));
    await doomed.add({ machine: 'first' }, { local: cluster.localWrites('first') });
    await machines.powerOff('first');
    const deathMs = nowMs();
    await writes.answered(writes.namesOf('write'), deathMs);
    for (const name of writes.namesOf('write'))
      printDuration(t, `${name}: the time until the next write`, firstSuccessMs(writes.of(name), deathMs));
    await cluster.survives('second', '0 of 3');
    await writes.stop();
    for (const each of survivors)
      t.same(await cluster.lostWrites(each), [], `${each} has all ${cluster.acknowledgedWrites} acknowledged writes`);
  },
});
