import t from '@naru/testkit/tap';
import { storeAdvice } from '../src/backends/operations/store-state.ts';
import type { CommandContext } from '../src/base/terminal.ts';
import { defaultOptions, describeCluster } from '../src/index.ts';
import type { StoreStatus } from '../src/store/store-status.ts';

function adviceWith(...up: readonly string[]): readonly string[] {
  const dataDir = '/data';
  const statuses = up.map((member) => ({ member, alarms: [] }) as unknown as StoreStatus);
  const context = { dataDir, cwd: '/', env: {} } as CommandContext;
  return storeAdvice(describeCluster({ ...defaultOptions, dataDir }), { statuses, members: undefined }, context);
}

await t.test('naru status reports a degraded store, and a lost quorum', async (t) => {
  t.strictSame(adviceWith('kv-1', 'kv-2', 'kv-3'), []);
  t.match(adviceWith('kv-1', 'kv-2'), [/^degraded: 2 of 3 store members are up; kv-3 is down/u]);
  t.match(adviceWith('kv-1'), [/^The store has no quorum\.\n {2}To see why: .* logs NAME/u]);
});
