import t from '@naru/testkit/tap';
import { StoreHistory } from '../src/model/store-history.ts';

await t.test('a late sample of a removed member is ignored', async (t) => {
  const history = new StoreHistory(['kv-1', 'kv-2']);
  history.setMembers(['kv-1']);
  const before = history.members;
  history.addMember({ name: 'kv-2', atMs: 100, status: undefined });
  t.same(history.members, before);
});
