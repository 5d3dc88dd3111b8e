// The stored data of the releases between the oldest and the newest.
import t from '@naru/testkit/tap';
import { testStoredData } from '../stored-data.ts';

await t.test('stored data', async (t) => await testStoredData(t, 'between'));
