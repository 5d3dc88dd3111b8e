// Pods come and go on shared volumes whose operations are slow and fail at random.
import { deepStrictEqual } from 'node:assert';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import type { Pod, Stored } from '@naru/api';
import { silentLogger } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import { ActualState, type Mounter } from '../src/volume/volume-plugin.ts';
import { VolumeReconciler } from '../src/volume/volume-reconciler.ts';

const step = fc.record({
  action: fc.constantFrom('want', 'release', 'suspend'),
  pod: fc.constantFrom('a', 'b', 'c'),
  waitMs: fc.constantFrom(0, 50, 700, 40_000),
});
const outcome = fc.record({ ms: fc.constantFrom(0, 100, 3000), fails: fc.boolean() });
const volumesOf: Readonly<Record<string, readonly string[]>> = { a: ['x'], b: ['x', 'y'], c: ['y'] };

await t.test('the actual state converges, and no volume is taken from a pod that wants it', async (t) => {
  const property = fc.asyncProperty(fc.array(step), fc.array(outcome, { size: 'medium' }), async (steps, script) => {
    const outcomes = [...script];
    const clock = new VirtualClock(0, { settleTurns: 1 });
    const actual = new ActualState();
    const [wanted, busy, violations] = [new Set<string>(), new Set<string>(), new Set<string>()];
    const operate = async (lock: string): Promise<void> => {
      if (busy.has(lock)) violations.add(`two operations on ${lock}`);
      busy.add(lock);
      const { ms = 0, fails = false } = outcomes.shift() ?? {};
      await clock.sleep(ms);
      busy.delete(lock);
      if (fails) throw new Error('planted');
    };
    const mounter = (uniqueName: string, podUid: string): Mounter => ({
      uniqueName,
      isAttachable: true,
      isRefreshed: true,
      measure: async () => undefined,
      async mount() {
        const unstage = async (): Promise<void> => {
          if ([...actual.mounts.values()].some((each) => each.uniqueName === uniqueName))
            violations.add(`${uniqueName} is unstaged while mounted`);
          await operate(uniqueName);
        };
        const unmount = async (): Promise<void> => {
          if (wanted.has(podUid)) violations.add(`${podUid} loses ${uniqueName}`);
          await operate(uniqueName);
        };
        const directory = `${podUid}/${uniqueName}`;
        actual.devices.set(uniqueName, { uniqueName, isAttachable: true, unstage });
        actual.mounts.set(directory, { podUid, directory, uniqueName, unmount });
        await operate(uniqueName);
        return directory;
      },
    });
    const stop = new AbortController();
    const reconciler = new VolumeReconciler({
      actual,
      async resolve({ metadata: { uid } }, { name }) {
        await operate(`resolve ${uid}/${name}`);
        return mounter(name, uid);
      },
      onChange: () => undefined,
      onInUseChange: () => undefined,
      warn: () => undefined,
      clock,
      logger: silentLogger(),
      signal: stop.signal,
    });
    let pending = 0;
    for (const { action, pod: uid, waitMs } of steps) {
      if (action === 'want') {
        wanted.add(uid);
        const volumes = volumesOf[uid]?.map((name) => ({ name })) ?? [];
        reconciler.want({ metadata: { uid } } as Stored<Pod>, volumes, { isRunning: false });
      } else {
        wanted.delete(uid);
        pending++;
        const isMounted = (): boolean => [...actual.mounts.values()].some(({ podUid }) => podUid === uid);
        void reconciler
          .release(uid, { unstage: action === 'suspend' })
          .then(() => !wanted.has(uid) && isMounted() && violations.add(`${uid} is released while mounted`))
          .catch(() => undefined)
          .finally(() => pending--);
      }
      await clock.advance(waitMs);
    }
    await clock.advance(63_000 * (outcomes.length + 2));
    const mounts = [...wanted].flatMap((uid) => volumesOf[uid]?.map((name) => `${uid}/${name}`) ?? []).toSorted();
    const inUse = [...new Set(mounts.map((each) => each.slice(2)))].toSorted();
    const state = {
      violations: [...violations],
      pending,
      mounts: [...actual.mounts.keys()].toSorted(),
      paths: mounts.map((each) => reconciler.pathOf(each.slice(0, 1), each.slice(2))),
      devices: [...actual.devices.keys()].toSorted(),
      inUse: reconciler.inUse,
      counts: ['desired', 'actual'].map(
        (kind) => reconciler.states.filter((each) => each.state.startsWith(kind)).length,
      ),
    };
    stop.abort();
    deepStrictEqual(state, {
      violations: [],
      pending: 0,
      mounts,
      paths: mounts,
      devices: inUse,
      inUse,
      counts: [mounts.length, mounts.length],
    });
  });
  await t.resolves(fc.assert(property, propertyRuns(100)));
});
