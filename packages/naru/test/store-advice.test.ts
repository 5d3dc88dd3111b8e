import t from '@naru/testkit/tap';
import { composeCommands, describeCorruption, describeFullStore } from '../src/store/store-advice.ts';
import type { StoreStatus } from '../src/store/store-status.ts';

function adviceFor(...corrupt: readonly string[]): string | undefined {
  const statusOf = (member: string): Pick<StoreStatus, 'member' | 'alarms'> => ({
    member,
    alarms: corrupt.includes(member) ? ['CORRUPT'] : [],
  });
  return describeCorruption(['kv-1', 'kv-2', 'kv-3'].map(statusOf) as StoreStatus[], 3, composeCommands);
}

await t.test(
  'the advice is to replace a corrupt minority, and to restore a backup for a corrupt majority',
  async (t) => {
    t.equal(adviceFor(), undefined);
    t.match(adviceFor('kv-3'), /raised for kv-3\. To clear it:\n.* member replace kv-3$/u);
    t.match(adviceFor('kv-1', 'kv-3'), /To clear it:\n {2}restore a backup$/u);
  },
);

await t.test('the advice for a full store points to the log of the member that raised the alarm', async (t) => {
  const statuses = [
    { member: 'kv-1', alarms: [] },
    { member: 'kv-2', alarms: ['NOSPACE'] },
  ] as unknown as StoreStatus[];
  t.match(describeFullStore(statuses, composeCommands), /free disk space\.\n.*logs kv-2$/u);
  t.equal(describeFullStore(statuses.slice(0, 1), composeCommands), undefined);
});
