import t from '@naru/testkit/tap';
import { defaultLeaderElection, leaderElectionFlags, leaderElectionOf } from '@naru/client';
import { parseFlags } from '@naru/component';

const fromFile = { ...defaultLeaderElection('ferry'), leaseDurationMs: 30_000, retryPeriodMs: 3000 };
const configOf = (...argv: readonly string[]) => leaderElectionOf(parseFlags(leaderElectionFlags, argv), fromFile);

await t.test('a flag overrides the file, and the file the default', async (t) => {
  t.strictSame(configOf('--leader-elect-retry-period=1s', '--leader-elect-resource-lock=leases'), {
    leaderElect: true,
    leaseDurationMs: 30_000,
    renewDeadlineMs: 10_000,
    retryPeriodMs: 1000,
    resourceName: 'ferry',
    resourceNamespace: 'kube-system',
  });
});

await t.test('inconsistent durations are refused, unless leader election is off', async (t) => {
  t.throws(() => configOf('--leader-elect-renew-deadline=30s'), /greater than the renew deadline/u);
  t.throws(() => configOf('--leader-elect-renew-deadline=3s'), /1.2 times the retry period/u);
  t.match(configOf('--leader-elect=false', '--leader-elect-renew-deadline=3s'), { leaderElect: false });
});
