import t from 'tap';
import { survive } from './survive.ts';

// Real members, clients and watchers under real faults. What everybody saw is checked: linearizable, all guarantees of
// watches, equal stores in the end. Longer, and with faults that a seed draws: `npm run robustness`.

t.setTimeout(600_000);

await t.test('members that are killed, stopped, restarted, slow, moved and replaced', async (t) => {
  await survive(t, {
    faults: [
      'killLeader',
      'lateWatcher',
      'pauseLeader',
      'compact',
      'killAll',
      'slowDisk',
      'moveLeader',
      'restartLeader',
      'failingDisk',
      'replaceMember',
      'compact',
      'defragment',
      'lateWatcher',
    ],
  });
});

await t.test(
  'members that lose their directory or have a corrupt log, and restarts of the whole cluster',
  async (t) => {
    await survive(t, { faults: ['wipeMember', 'restartAll', 'corruptLog'] });
  },
);
