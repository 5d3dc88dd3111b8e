// The stored data of the oldest and the newest release.
import t from '@naru/testkit/tap';
import { testStoredData } from './stored-data.ts';

await t.test('stored data', async (t) => await testStoredData(t, 'ends'));
