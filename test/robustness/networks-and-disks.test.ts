// The faults that need root: network partitions and full disks. The others are in robustness.test.ts.
import t from '@naru/testkit/tap';
import { whyNoNamespaces } from './network.ts';
import { whyNoMounts } from './scenario.ts';
import { survive } from './survive.ts';

const noNamespaces = whyNoNamespaces();
await t.test(
  'the guarantees hold under partitions, packet loss and slow links',
  { skip: noNamespaces === undefined ? false : noNamespaces },
  async (t) => {
    await survive(t, {
      namespaces: true,
      faults: [
        'isolateLeader',
        'leaderHearsNothing',
        'leaderIsNotHeard',
        'lateWatcher',
        'isolateAndKill',
        'ring',
        'compact',
        'lossyLinks',
        'slowLinks',
        'replaceMember',
      ],
    });
  },
);

const noMounts = whyNoMounts();
await t.test(
  'the guarantees hold when disks fill up',
  { skip: noMounts === undefined ? false : noMounts },
  async (t) => {
    await survive(t, { diskBytes: 128 << 20, faults: ['diskFullLeader', 'compact', 'diskFullFollower'] });
  },
);
