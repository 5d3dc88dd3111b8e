import type { PodSpec } from '@naru/api';
import t from '@naru/testkit/tap';
import { computePodActions } from '../../src/plan/compute-pod-actions.ts';
import { lastRestartAllAt } from '../../src/plan/restart-policy.ts';
import type { RuntimePod } from '../../src/plan/runtime-pod.ts';
import { annotations } from '../../src/runtime-service.ts';
import { newPod, noProbes, ready, runtime, sandbox } from './fixtures.ts';

await t.test("pod actions follow from the spec, the runtime's state and the probe results", async (t) => {
  const two = { containers: [{ name: 'a' }, { name: 'b' }] };
  const init = { initContainers: [{ name: 'i' }, { name: 'j' }] };
  const sidecar = { initContainers: [{ name: 'side', restartPolicy: 'Always' }] };
  const never = { restartPolicy: 'Never' };
  const onFailure = { restartPolicy: 'OnFailure' };
  type Row = [title: string, spec: Partial<PodSpec>, runtime: RuntimePod, expected: string];
  const rows: Row[] = [
    ['a new pod gets a sandbox', {}, runtime([], []), 'sandbox 0'],
    ['a ready sandbox gets its containers', two, runtime(ready, []), 'start a 0, start b 0'],
    [
      'running containers need no action',
      two,
      runtime(ready, [
        ['a', 'running'],
        ['b', 'running'],
      ]),
      '',
    ],
    [
      'Always restarts an exited container',
      two,
      runtime(ready, [
        ['a', 0],
        ['b', 'running'],
      ]),
      'start a 1',
    ],
    [
      'Never leaves a failed container',
      { ...two, ...never },
      runtime(ready, [
        ['a', 1],
        ['b', 'running'],
      ]),
      '',
    ],
    [
      'OnFailure leaves a succeeded container',
      { ...two, ...onFailure },
      runtime(ready, [
        ['a', 0],
        ['b', 'running'],
      ]),
      '',
    ],
    [
      'OnFailure restarts a failed container',
      { ...two, ...onFailure },
      runtime(ready, [
        ['a', 2],
        ['b', 'running'],
      ]),
      'start a 1',
    ],
    [
      'Never stops the pod after its last container',
      { ...two, ...never },
      runtime(ready, [
        ['a', 1],
        ['b', 0],
      ]),
      'kill pod',
    ],
    ['a finished pod gets no new sandbox', never, runtime([sandbox('SANDBOX_NOTREADY')], [['main', 0]]), ''],
    [
      'a stopped sandbox is replaced',
      {},
      runtime([sandbox('SANDBOX_NOTREADY')], [['main', 137]]),
      'kill pod, sandbox 1',
    ],
    [
      'a container that was created but not started is replaced',
      {},
      runtime(ready, [['main', 'created']]),
      'start main 1',
    ],
    ['the first init container starts alone', init, runtime(ready, []), 'start i 0'],
    ['a running init container blocks the others', init, runtime(ready, [['i', 'running']]), ''],
    ['the second init container follows the first', init, runtime(ready, [['i', 0]]), 'start j 0'],
    [
      'regular containers follow the init containers',
      init,
      runtime(ready, [
        ['i', 0],
        ['j', 0],
      ]),
      'start main 0',
    ],
    ['a failed init container is restarted', init, runtime(ready, [['i', 1]]), 'start i 1'],
    [
      'under Never, a failed init container stops the pod',
      { ...init, ...never },
      runtime(ready, [['i', 1]]),
      'kill pod',
    ],
    ['removed init containers do not run again', init, runtime(ready, [['main', 'running']]), ''],
    ['a sidecar starts first', sidecar, runtime(ready, []), 'start side 0'],
    ['regular containers follow a started sidecar', sidecar, runtime(ready, [['side', 'running']]), 'start main 0'],
    [
      'a sidecar is restarted under any policy',
      { ...sidecar, ...never },
      runtime(ready, [
        ['side', 0],
        ['main', 'running'],
      ]),
      'start side 1',
    ],
    [
      'the pod stops when only its sidecar runs',
      { ...sidecar, ...never },
      runtime(ready, [
        ['side', 'running'],
        ['main', 0],
      ]),
      'kill pod',
    ],
    [
      'init containers of an earlier sandbox do not count',
      init,
      runtime(
        [sandbox('SANDBOX_READY', 1), sandbox('SANDBOX_NOTREADY')],
        [
          ['i', 0],
          ['j', 0],
          ['main', 1],
        ],
      ),
      'start i 1',
    ],
    [
      'a container with a changed spec is killed',
      {},
      runtime(ready, [['main', 'running', { annotations: { [annotations.containerHash]: 'old' } }]]),
      'kill main ContainerChanged',
    ],
    [
      'an ephemeral container does not wait for init containers',
      { ...init, ephemeralContainers: [{ name: 'debug', image: 'x' }] },
      runtime(ready, []),
      'start debug 0, start i 0',
    ],
    [
      'an ephemeral container is never restarted',
      { ephemeralContainers: [{ name: 'debug', image: 'x' }] },
      runtime(ready, [
        ['main', 'running'],
        ['debug', 1],
      ]),
      '',
    ],
    [
      'an ephemeral container keeps no pod alive',
      { ...never, ephemeralContainers: [{ name: 'debug', image: 'x' }] },
      runtime(ready, [
        ['main', 0],
        ['debug', 'running'],
      ]),
      'kill pod',
    ],
  ];
  for (const [title, spec, state, expected] of rows) {
    const actions = computePodActions({ pod: newPod(spec), runtime: state, probes: noProbes });
    const said = [
      ...(actions.killPod ? ['kill pod'] : []),
      ...(actions.createSandbox === undefined ? [] : [`sandbox ${actions.createSandbox.attempt}`]),
      ...actions.containersToKill.map(({ name, reason }) => `kill ${name} ${reason}`),
      ...actions.containersToStart.map(({ name, attempt }) => `start ${name} ${attempt}`),
    ].join(', ');
    t.equal(said, expected, title);
  }
  const running = runtime(ready, [['main', 'running']]);
  const failing = { ...noProbes, livenessFailed: new Set(['main-0']) };
  t.match(computePodActions({ pod: newPod({}), runtime: running, probes: failing }).containersToKill, [
    { id: 'main-0', message: 'Container main failed liveness probe, will be restarted' },
  ]);
  const starting = { ...noProbes, isStarted: () => false };
  const side = runtime(ready, [['side', 'running']]);
  t.same(computePodActions({ pod: newPod(sidecar), runtime: side, probes: starting }).containersToStart, []);
  const deleted = newPod({}, { metadata: { name: 'p', deletionTimestamp: '2026-01-01T00:00:00Z' } });
  t.same(
    computePodActions({ pod: deleted, runtime: runtime(ready, [['main', 1]]), probes: noProbes }).containersToStart,
    [],
  );
});

await t.test('only the exit of a container with a matching code triggers RestartAllContainers', async (t) => {
  const restartPolicyRules = [{ action: 'RestartAllContainers', exitCodes: { operator: 'NotIn', values: [1] } }];
  const pod = newPod({ containers: [{ name: 'main', image: 'a', restartPolicyRules }] });
  t.equal(lastRestartAllAt(pod, runtime(ready, [['main', 0, { finishedAt: 7 }]])), 7);
  t.equal(lastRestartAllAt(pod, runtime(ready, [['main', 1]])), -Infinity);
  t.equal(lastRestartAllAt(pod, runtime(ready, [['main', 'running']])), -Infinity);
});
