import { slow } from '@naru/testkit/scale';
import type { Test } from '@naru/testkit/tap';
import { ApiFixture, startStore, type Store } from '../api-fixture.ts';
import { fuzzObjects, type ObjectFuzzReport } from './object-fuzz.ts';

/** An API server that stores webhooks and policies without enforcing them, so that one random object cannot reject the next. */
export async function startFuzzedServer(store: Store): Promise<ApiFixture> {
  return await ApiFixture.start(store, {
    disableAdmissionPlugins: [
      'MutatingAdmissionPolicy',
      'MutatingAdmissionWebhook',
      'ServiceAccount',
      'ValidatingAdmissionPolicy',
      'ValidatingAdmissionWebhook',
    ],
  });
}

/** Runs `fuzzObjects` on a new store and server. */
export async function fuzzObjectsAlone(options: {
  readonly seed: number;
  readonly runs: number;
}): Promise<ObjectFuzzReport> {
  await using store = await startStore('in-memory');
  await using api = await startFuzzedServer(store);
  return await fuzzObjects(api, options);
}

/** Objects that are all rejected would prove little. */
const ACCEPTED_SHARE_MIN = 0.5;

export async function testRandomObjects(t: Test, seed: number, runs: number): Promise<void> {
  await t.test(
    `random objects of every kind are rejected with a reason or written consistently (seed ${seed})`,
    slow,
    async (t) => {
      t.comment(`npm run fuzz -- --objects --count ${runs} --seed ${seed}`);
      const { failures, sent, accepted } = await fuzzObjectsAlone({ seed, runs });
      t.strictSame(failures, []);
      t.ok(accepted / sent > ACCEPTED_SHARE_MIN, `${accepted} of ${sent} accepted`);
    },
  );
}
