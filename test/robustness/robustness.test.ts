import t from '@naru/testkit/tap';
import { survive } from './survive.ts';

// Real members, clients and watchers under real faults. The checks cover linearizability, the watch guarantees, and equal stores at the
// end. For longer runs with seeded random faults: `npm run robustness`.

await t.test(
  'the guarantees hold under kills, pauses, restarts, disk faults, leader transfers and replacement',
  async (t) => {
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
  },
);

await t.test(
  'the guarantees hold after a wiped member, a corrupt log and a restart of the whole cluster',
  async (t) => {
    await survive(t, { faults: ['wipeMember', 'restartAll', 'corruptLog'] });
  },
);
