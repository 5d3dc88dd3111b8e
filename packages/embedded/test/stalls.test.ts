import { setImmediate as turn } from 'node:timers/promises';
import { RestClient } from '@naru/client';
import { systemClock, type Clock } from '@naru/component';
import { testEnvironment } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { start } from '../src/index.ts';

const STALL_MS = 120_000;
/** A stall follows every third turn of the event loop. */
const PERIOD = 3;

/** The system clock. `stall` acts like a blocked thread: time jumps, and the overdue timers fire before any I/O. */
function stallingClock(): Clock & { stall(): void } {
  const timers = new Set<() => void>();
  let stalledMs = 0;
  return {
    ...systemClock,
    monotonic: () => systemClock.monotonic() + stalledMs,
    after(ms, fn) {
      const cancel = (): void => {
        timers.delete(fire);
        cancelReal();
      };
      const fire = (): void => {
        cancel();
        fn();
      };
      const cancelReal = systemClock.after(ms, fire);
      if (ms <= STALL_MS) timers.add(fire);
      return cancel;
    },
    stall() {
      stalledMs += STALL_MS;
      for (const fire of new Set(timers)) if (timers.has(fire)) fire();
    },
  };
}

await t.test('requests succeed wherever the thread stalls', async (t) => {
  const clock = stallingClock();
  await using cluster = await start({ nodes: 0, controllers: [] }, testEnvironment({ clock }));
  await using client = new RestClient(cluster.api);
  for (let phase = 0; phase < PERIOD; phase++) {
    const send = async (method: string, path: string, body?: object): Promise<unknown> => {
      const answer = client.raw(method, path, { body });
      const isDone = answer.then(() => true);
      // Fewer stalls than the ticks of a timeout.
      for (let i = 0; i < 10 * PERIOD && !(await Promise.race([isDone, turn(false)])); i++)
        if (i % PERIOD === phase) clock.stall();
      return await answer;
    };
    const group = `phase-${phase}.test`;
    await send('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
      apiVersion: 'apiextensions.k8s.io/v1',
      kind: 'CustomResourceDefinition',
      metadata: { name: `things.${group}` },
      spec: {
        group,
        scope: 'Cluster',
        names: { plural: 'things', kind: 'Thing' },
        versions: [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } }],
      },
    });
    const path = `/apis/${group}/v1/things`;
    await send('POST', path, { apiVersion: `${group}/v1`, kind: 'Thing', metadata: { name: 'a' } });
    t.equal(((await send('GET', path)) as { items: unknown[] }).items.length, 1);
    t.equal(await send('GET', '/readyz'), 'ok');
  }
});
