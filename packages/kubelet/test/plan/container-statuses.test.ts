import type { Container, Pod, PodSpec } from '@naru/api';
import t from '@naru/testkit/tap';
import { computePodActions } from '../../src/plan/compute-pod-actions.ts';
import { allContainerStatuses } from '../../src/plan/pod-spec.ts';
import type { RuntimePod } from '../../src/plan/runtime-pod.ts';
import { condition, newPod, noProbes, ready, runtime, status, type Short } from './fixtures.ts';

await t.test('container statuses report waiting reasons, restart counts and last states', async (t) => {
  const of = (state: RuntimePod, change = {}, spec: Partial<PodSpec> = {}, pod: Partial<Pod> = {}) =>
    status(newPod(spec, pod), state, change).containerStatuses?.[0];
  t.match(of(runtime(ready, [])), {
    state: { waiting: { reason: 'ContainerCreating' } },
    ready: false,
    started: false,
  });
  t.match(of(runtime(ready, []), {}, { initContainers: [{ name: 'i' }] }), {
    state: { waiting: { reason: 'PodInitializing' } },
  });
  t.match(of(runtime(ready, [['main', 'running']])), {
    containerID: 'process://main-0',
    state: { running: { startedAt: '2026-01-01T11:59:20Z' } },
    ready: true,
    started: true,
  });
  t.equal(of(runtime(ready, [['main', 'running']]), { isStarted: () => false })?.ready, false);
  const waiting = new Map([['main', { reason: 'CrashLoopBackOff', message: 'm' }]]);
  const crashed = runtime(ready, [['main', 3, { metadata: { name: 'main', attempt: 2 } }]]);
  t.match(of(crashed), {
    restartCount: 2,
    state: { terminated: { exitCode: 3, reason: 'Error', containerID: 'process://main-2' } },
  });
  t.match(of(crashed, { waiting }), {
    state: { waiting: { reason: 'CrashLoopBackOff', message: 'm' } },
    lastState: { terminated: { exitCode: 3 } },
  });
  t.match(of(crashed, { waiting }, { restartPolicy: 'Never' }), { state: { terminated: { exitCode: 3 } } });
  const again = runtime(ready, [
    ['main', 3],
    ['main', 'running', { metadata: { name: 'main', attempt: 1 } }],
  ]);
  t.match(of(again, { waiting }), {
    restartCount: 1,
    state: { running: { startedAt: '2026-01-01T11:59:20Z' } },
    lastState: { terminated: { exitCode: 3 } },
  });
  const lost = {
    status: {
      containerStatuses: [
        {
          name: 'main',
          image: 'a',
          imageID: '',
          ready: true,
          restartCount: 4,
          containerID: 'process://x',
          state: { running: {} },
        },
      ],
    },
  };
  t.match(of(runtime([], []), {}, {}, lost), {
    restartCount: 4,
    state: { waiting: { reason: 'ContainerCreating' } },
    lastState: { terminated: { exitCode: 137, reason: 'ContainerStatusUnknown' } },
  });
  t.equal(
    computePodActions({ pod: newPod({}, lost), runtime: runtime(ready, []), probes: noProbes }).containersToStart[0]
      ?.attempt,
    5,
  );
});

await t.test('a container has resources in its status once it exists, even if it asks for none', async (t) => {
  const of = (resources: Container['resources'], containers: readonly Short[]) => {
    const pod = newPod({ containers: [{ name: 'main', ...(resources === undefined ? {} : { resources }) }] });
    const [main] = status(pod, runtime(ready, containers)).containerStatuses ?? [];
    return [main?.resources, main?.allocatedResources];
  };
  const requests = { cpu: '1' };
  t.strictSame(of(undefined, [['main', 'running']]), [{}, undefined]);
  t.strictSame(of({ requests }, [['main', 0]]), [{ requests }, requests]);
  t.strictSame(of({ requests }, []), [undefined, undefined]);
});

await t.test(
  'a terminated pod reports ContainerStatusUnknown only for containers that were due to start',
  async (t) => {
    const init = { initContainers: [{ name: 'i' }, { name: 'j' }] };
    const metadata = { deletionTimestamp: '2026-01-01T12:00:00Z' };
    const [lost, waits] = ['ContainerStatusUnknown', 'PodInitializing'];
    const done = ['i', 'j'].map((name): Short => [name, 0]);
    const rows: [spec: Partial<PodSpec>, readonly Short[], reasons: string[], ready: string][] = [
      [{}, [], [lost], 'ContainersNotReady'],
      [init, [], [lost, waits, waits], 'ContainersNotReady'],
      [init, [['i', 1]], ['Error', waits, waits], 'ContainersNotReady'],
      [{ ...init, restartPolicy: 'Never' }, [['i', 1]], ['Error', waits, waits], 'PodFailed'],
      [init, done, ['Completed', 'Completed', lost], 'ContainersNotReady'],
    ];
    const waiting = new Map([['main', { reason: 'ErrImagePull', message: 'm' }]]);
    for (const [spec, containers, reasons, reason] of rows) {
      const before = status(newPod(spec), runtime(ready, containers));
      const of = status(newPod(spec, { metadata, status: before }), runtime([], containers), {
        isTerminated: true,
        waiting,
      });
      const states = allContainerStatuses(of).map(({ state }) => (state?.waiting ?? state?.terminated)?.reason);
      t.strictSame([of.phase, states, condition(of, 'Ready')?.reason], ['Failed', reasons, reason]);
    }
  },
);

await t.test("a termination message follows the runtime's, and a pod's containers share 12 KiB for them", async (t) => {
  const pod = newPod({ containers: ['a', 'b', 'c', 'd'].map((name) => ({ name })) });
  const of = status(pod, runtime(ready, [['a', 1, { message: 'm' }]]), { terminationMessage: () => 'x'.repeat(4096) });
  t.equal(of.containerStatuses?.[0]?.state?.terminated?.message, `m: ${'x'.repeat(3069)}`);
});
