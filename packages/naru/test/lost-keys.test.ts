import t from '@naru/testkit/tap';
import { lostKeys } from '../src/supervisor/check-config.ts';

await t.test('objects that are created or deleted during the check do not count as unreadable', async (t) => {
  let revision = 0;
  const lister = (keys: readonly string[]) => async () =>
    await Promise.resolve(new Set([...keys, `short-lived-${revision++}`]));
  t.strictSame(await lostKeys(lister(['plain']), lister(['plain'])), []);
  t.strictSame(await lostKeys(lister(['plain', 'encrypted']), lister(['plain'])), ['encrypted']);
});
