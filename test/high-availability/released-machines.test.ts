// Three control-plane machines of the previous release are upgraded one at a time.
import t from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { requireContainerd } from '../containers/container-cluster.ts';
import { ensureRelease } from '../../scripts/earlier-commit.ts';
import { newestRelease } from '../../scripts/releases.ts';
import { nowMs } from './attempts.ts';
import { MachineCluster } from './machine-cluster.ts';
import { checkWrites } from './machine-failure.ts';
import { runScenario } from './scenario.ts';

await requireContainerd(t);

const all = ['first', 'second', 'third'];

await t.test(`machines of ${newestRelease.version} are upgraded`, async (t) => {
  const release = await ensureRelease(newestRelease.version);
  await using cluster = await MachineCluster.boot(all);
  const { machines } = cluster;

  /** Waits until the machine reports a healthy cluster without a warning. */
  async function untilHealthy(machine: string): Promise<void> {
    await eventually(async () => {
      const { stderr } = await machines.naruOutput(machine, 'status');
      if (!stderr.includes('survives the failure of 1 of 3') || stderr.includes('warning')) throw new Error(stderr);
    });
  }

  await runScenario(t, cluster, {
    'the previous release creates the cluster': async (t) => {
      for (const each of all) machines.install(each, release);
      const listen = `--listen=${machines.addressOf('first')}`;
      await machines.naru('first', 'up', '--detach', '--runtime=containerd', listen, '--nodes=1', '--apiservers=1');
      const command = await cluster.invite('first');
      for (const each of ['second', 'third']) await machines.naru(each, ...command);
      await cluster.checkOneVoterEach(t, 'first');
    },

    'each machine is upgraded, in place or with a restart, while the others serve': async (t) => {
      await using writes = cluster.probes();
      await writes.add({ machine: 'client' }, await cluster.writesTo(all));
      const startMs = nowMs();
      for (const [machine, commands] of Object.entries({
        second: [['upgrade']],
        third: [['down'], ['up', '--detach']],
        first: [['upgrade']],
      })) {
        machines.install(machine);
        for (const command of commands) await machines.naru(machine, ...command);
        await t.resolves(untilHealthy(machine), `${machine} is healthy`);
      }
      await checkWrites(t, writes, 'during the upgrade', startMs);
      await writes.stop();
      t.same(await cluster.lostWrites('first'), []);
    },

    'the upgraded machines compare their settings': async (t) => {
      await machines.naru('third', 'down');
      const { stderr } = await machines.naruOutput('third', 'up', '--detach', '--legacy-tokens');
      t.match(stderr, /first \S+ differs in --legacy-tokens[^]*second \S+ differs in --legacy-tokens/u);
    },
  });
});
