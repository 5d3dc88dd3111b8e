import t from '@naru/testkit/tap';
import { decodeConfChange, encodeConfChange } from '../../src/raft/conf-change.ts';

await t.test('a ConfChange with an unknown transition or type, or with too high a count, is rejected', async (t) => {
  const change = { transition: 'auto', changes: [{ type: 'remove', id: 7n }], context: new Uint8Array() } as const;
  const bytes = encodeConfChange(change);
  t.same(decodeConfChange(bytes), change);
  for (const [field, offset] of [
    ['transition', 0],
    ['count', 4],
    ['type', 5],
  ] as const)
    t.throws(() => decodeConfChange(bytes.with(offset, 3)), { message: 'not a conf-change' }, field);
});
