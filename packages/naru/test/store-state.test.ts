import t from '@naru/testkit/tap';
import { storeAdvice } from '../src/supervisor/status/store-state.ts';
import type { CommandContext } from '../src/base/terminal.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { defaultOptions } from '../src/spec/options.ts';
import type { StoreStatus } from '../src/store/store-status.ts';

function adviceWith(up: readonly string[], silent: readonly string[] = []): readonly string[] {
  const dataDir = '/data';
  const statuses = up.map((member) => ({ member, alarms: [] }) as unknown as StoreStatus);
  const context = { dataDir, cwd: '/', env: {} } as CommandContext;
  return storeAdvice(
    describeCluster({ ...defaultOptions, dataDir }),
    { statuses, silent, members: undefined },
    context,
  );
}

await t.test('naru status reports a degraded store, and a lost quorum', async (t) => {
  t.strictSame(adviceWith(['kv-1', 'kv-2', 'kv-3']), []);
  t.match(adviceWith(['kv-1', 'kv-2']), [/^degraded: 2 of 3 store members are up; kv-3 is down/u]);
  t.match(adviceWith(['kv-1']), [/^The store has no quorum\.\n {2}To see why: .* logs NAME/u]);
});

await t.test('naru status suggests no repair because of a member that has only timed out', async (t) => {
  const cases = [
    [['kv-1', 'kv-2'], ['kv-3'], /^degraded: 2 of 3 store members are up; kv-3 is not responding\./u],
    [[], ['kv-1', 'kv-2', 'kv-3'], /^The store's state is unknown: kv-1, kv-2 and kv-3 are not responding/u],
    [['kv-1'], ['kv-2'], /^The store's state is unknown: kv-2 is not responding/u],
  ] as const;
  for (const [up, silent, expected] of cases) {
    t.match(adviceWith(up, silent), [expected]);
    t.notMatch(adviceWith(up, silent).join(), /no quorum|replace|restore/u);
  }
  t.match(adviceWith([], ['kv-1']), [/^The store has no quorum/u], 'two members have refused the connection');
});
