import {
  setPodLevelDefaults,
  setPodSpecDefaults,
  type Pod,
  type PodSpec,
  type PodStatus,
  type Stored,
} from '@naru/api';
import t from '@naru/testkit/tap';
import { statusPatch } from '../../src/plan/pod-status.ts';
import type { RuntimePod } from '../../src/plan/runtime-pod.ts';
import { condition, newPod, NOW, ready, runtime, status } from './fixtures.ts';

await t.test('a pod whose containers the runtime has lost, as after a restore, follows its restart policy', (t) => {
  const [running, succeeded] = [{ running: {} }, { terminated: { exitCode: 0 } }];
  for (const [restartPolicy, state, phase] of [
    ['Always', running, 'Running'],
    ['OnFailure', running, 'Running'],
    ['OnFailure', succeeded, 'Succeeded'],
    ['Never', running, 'Failed'],
  ] as const) {
    const containerStatuses = [{ name: 'a', state, ready: true, restartCount: 0, image: '', imageID: '' }];
    const spec = { restartPolicy, containers: [{ name: 'a' }] };
    const pod: Pod = {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: {},
      spec,
      status: { phase: 'Running', containerStatuses },
    };
    t.equal(status(pod, { sandboxes: [], containers: [] }).phase, phase, restartPolicy);
  }
  t.end();
});

await t.test('the phase and conditions follow from the container states, as upstream', async (t) => {
  const init = { initContainers: [{ name: 'i' }] };
  const never = { restartPolicy: 'Never' };
  const onFailure = { restartPolicy: 'OnFailure' };
  type Row = [
    title: string,
    spec: Partial<PodSpec>,
    RuntimePod,
    phase: string,
    ready: string,
    reason: string | undefined,
  ];
  const rows: Row[] = [
    ['nothing yet', {}, runtime([], []), 'Pending', 'False', 'ContainersNotReady'],
    ['running', {}, runtime(ready, [['main', 'running']]), 'Running', 'True', undefined],
    ['initializing', init, runtime(ready, [['i', 'running']]), 'Pending', 'False', 'ContainersNotReady'],
    ['init failed, Never', { ...init, ...never }, runtime(ready, [['i', 1]]), 'Failed', 'False', 'PodFailed'],
    ['init failed, Always', init, runtime(ready, [['i', 1]]), 'Pending', 'False', 'ContainersNotReady'],
    ['ended, Always', {}, runtime(ready, [['main', 0]]), 'Running', 'False', 'ContainersNotReady'],
    ['succeeded, Never', never, runtime(ready, [['main', 0]]), 'Succeeded', 'False', 'PodCompleted'],
    ['failed, Never', never, runtime(ready, [['main', 1]]), 'Failed', 'False', 'PodFailed'],
    ['succeeded, OnFailure', onFailure, runtime(ready, [['main', 0]]), 'Succeeded', 'False', 'PodCompleted'],
    ['failed, OnFailure', onFailure, runtime(ready, [['main', 1]]), 'Running', 'False', 'ContainersNotReady'],
  ];
  for (const [title, spec, state, phase, isReady, reason] of rows) {
    const of = status(newPod(spec), state);
    t.equal(of.phase, phase, title);
    t.match(condition(of, 'Ready'), { status: isReady, ...(reason === undefined ? {} : { reason }) }, title);
  }
  const ended = runtime(ready, [['main', 0]]);
  t.equal(status(newPod({}), ended, { isTerminated: true }).phase, 'Succeeded');
  t.equal(status(newPod({}), runtime(ready, [['main', 143]]), { isTerminated: true }).phase, 'Failed');
  t.match(status(newPod({}), ended, { failure: { reason: 'DeadlineExceeded', message: 'm' } }), {
    phase: 'Failed',
    reason: 'DeadlineExceeded',
  });
  t.equal(status(newPod({}, { status: { phase: 'Failed' } }), runtime(ready, [['main', 'running']])).phase, 'Failed');
  t.match(condition(status(newPod(init), runtime(ready, [['i', 'running']])), 'Initialized'), {
    status: 'False',
    reason: 'ContainersNotInitialized',
    message: 'containers with incomplete status: [i]',
  });
  const gated = { readinessGates: [{ conditionType: 'x/y' }] };
  const running = runtime(ready, [['main', 'running']]);
  t.match(condition(status(newPod(gated), running), 'Ready'), {
    status: 'False',
    reason: 'ReadinessGatesNotReady',
    message: 'corresponding condition of pod readiness gate "x/y" does not exist.',
  });
  const open = { status: { conditions: [{ type: 'x/y', status: 'True' }] } };
  t.equal(condition(status(newPod(gated, open), running), 'Ready')?.status, 'True');
});

await t.test('started, startedAt, podIP and Initialized follow upstream', async (t) => {
  const initializing = status(newPod({ initContainers: [{ name: 'i' }] }), runtime(ready, [['i', 'running']]));
  t.match(initializing.initContainerStatuses, [{ started: true, ready: false }]);
  const unstarted = status(newPod({}), runtime(ready, [['main', 128, { startedAt: 0 }]]));
  t.equal(unstarted.containerStatuses?.[0]?.state?.terminated?.startedAt, '1970-01-01T00:00:00Z');
  t.equal(
    status(newPod({ hostNetwork: true }), runtime([], [])).podIP,
    '127.0.0.1',
    "a hostNetwork pod has the node's IP before it has a sandbox",
  );
  const deleted = newPod(
    {},
    { metadata: { deletionTimestamp: '2026-01-01T12:00:00Z' }, status: { podIP: '127.2.0.1' } },
  );
  t.equal(status(deleted, runtime([], [['main', 1]])).podIP, '127.2.0.1', 'the IP stays after the sandbox has stopped');
  const succeeded = status(newPod({ restartPolicy: 'Never' }), runtime(ready, [['main', 0]]));
  t.match(condition(succeeded, 'Initialized'), { status: 'True', reason: 'PodCompleted' });
});

await t.test('the QoS class follows from the requests and limits of the containers or the pod', async (t) => {
  const pod = (resources: object[]): Stored<Pod> =>
    newPod({ containers: resources.map((resources, i) => ({ name: `c${i}`, resources })) });
  const qosClass = ({ spec = { containers: [] } }: Pod): unknown => {
    setPodSpecDefaults(spec, { isPod: true });
    setPodLevelDefaults(spec);
    return status(newPod(spec), { sandboxes: [], containers: [] }).qosClass;
  };
  t.equal(
    qosClass(newPod({ resources: { limits: { cpu: '1', memory: '1Gi' } } })),
    'Guaranteed',
    'pod-level resources',
  );
  t.equal(qosClass(pod([{}])), 'BestEffort');
  t.equal(qosClass(pod([{ requests: { cpu: '1' } }, {}])), 'Burstable');
  t.equal(qosClass(pod([{ limits: { cpu: '1', memory: '1Gi' } }])), 'Guaranteed');
  t.equal(
    qosClass(pod([{ limits: { cpu: '1', memory: '1Gi' }, requests: { cpu: '1000m', memory: '1024Mi' } }])),
    'Guaranteed',
  );
  t.equal(qosClass(pod([{ limits: { cpu: '1', memory: '1Gi' }, requests: { cpu: '1', memory: '1Mi' } }])), 'Burstable');
});

await t.test('a status patch is a strategic merge patch of the changed fields', async (t) => {
  const pod = newPod({});
  const before = status(pod, runtime([], []));
  const old = { ...pod, status: before };
  t.equal(statusPatch(pod, before, status(old, runtime([], []), { nowMs: NOW + 60_000 })), undefined);
  const after = status(old, runtime(ready, [['main', 'running']]), { nowMs: NOW + 60_000 });
  const patch = statusPatch(pod, before, after) as { metadata: object; status: Record<string, unknown> };
  t.same(patch.metadata, { uid: 'u' });
  t.same(Object.keys(patch.status).sort(), ['conditions', 'containerStatuses', 'phase', 'podIP', 'podIPs']);
  t.same(patch.status['podIPs'], [{ ip: '127.2.0.1' }, { $patch: 'replace' }]);
  const conditions = patch.status['conditions'] as { type: string; reason?: string | null }[];
  t.same(
    conditions.map(({ type }) => type),
    ['PodReadyToStartContainers', 'Ready', 'ContainersReady'],
  );
  t.equal(conditions[1]?.reason, null, 'a removed field is set to null');
  t.equal(condition(after, 'PodScheduled')?.lastTransitionTime, '2026-01-01T12:00:00Z');
  t.equal(condition(after, 'Ready')?.lastTransitionTime, '2026-01-01T12:01:00Z');
  const reordered = JSON.parse(JSON.stringify(after), (_key, value: unknown) =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).reverse())
      : value,
  ) as PodStatus;
  t.equal(statusPatch(pod, reordered, after), undefined);
  t.equal(statusPatch(pod, { podIPs: [] }, {}), undefined, 'an emptied list is not patched again');
});

await t.test('a status patch leaves out the changes that the API would refuse', async (t) => {
  const pod = newPod({ restartPolicy: 'OnFailure', initContainers: [{ name: 'init' }] });
  const inState = (state: object) => [{ name: 'init', image: '', imageID: '', ready: false, restartCount: 0, state }];
  const before = { qosClass: 'Burstable', initContainerStatuses: inState({ terminated: { exitCode: 0 } }) };
  const after = { qosClass: 'BestEffort', initContainerStatuses: inState({ running: {} }), phase: 'Pending' };
  t.same(statusPatch(pod, before, after), { metadata: { uid: pod.metadata.uid }, status: { phase: 'Pending' } });
});
