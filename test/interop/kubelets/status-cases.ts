// A pod's status at each stage of its life, and after its deletion at that stage, for the kubelet differential test.
import type { Container, PodSpec } from '@naru/api';
import type { KubeletCase, Step } from './kubelet-case.ts';
import { container, STAY, STAY_UNTIL_TERM } from './lifecycle-cases.ts';

const resources = { requests: { cpu: '10m', memory: '16Mi' }, limits: { cpu: '200m', memory: '64Mi' } };
const tooLarge = { requests: { cpu: '1000' }, limits: { cpu: '1000' } };
const main = container(STAY_UNTIL_TERM, { resources });
const named = (name: string, script: string, more: Partial<Container> = {}): Container =>
  container(script, { name, ...more });
const sidecar = (script: string, more: Partial<Container> = {}): Container =>
  named('side', script, { restartPolicy: 'Always', ...more });
const absentImage = { image: 'naru.test/absent:1', imagePullPolicy: 'Never' };
const missingVolume = { volumes: [{ name: 'v', configMap: { name: 'absent' } }] };
const volumeMounts = [{ name: 'v', mountPath: '/v' }];
const mounted = { ...main, volumeMounts };
const failing = { exec: { command: ['false'] }, periodSeconds: 1, failureThreshold: 1000 };
const UNKNOWN = 'phase Failed.*terminated ContainerStatusUnknown';
/** Kubernetes 1.34 drops the last state of a terminated container when it collects the previous container. */
const collected = /(?<="lastState":)\{(?:"terminated":\{[^}]*\})?\}(?=.*"state":\{"terminated")/gu;
const restarts = new RegExp(String.raw`\d+ restarts|(?<="restartCount":)\d+|back-off \w+|${collected.source}`, 'gu');

/** The pod is observed when its status lines match each string. Other stages are steps. */
function stages(pod: string, spec: PodSpec, [first, ...rest]: readonly [string, ...(string | Step)[]]): KubeletCase {
  return {
    name: `status: ${pod}`,
    steps: [
      { pod, spec: { terminationGracePeriodSeconds: 30, ...spec }, until: { matches: first } },
      ...rest.map((each) => (typeof each === 'string' ? { pod, until: { matches: each } } : each)),
    ],
    expected: /status\.phase/u,
  };
}

/** Observes a pod before and after its deletion. */
const deleted = (pod: string, spec: PodSpec, before: string, after: string): KubeletCase =>
  stages(pod, spec, [before, { terminate: pod }, after]);

const deletionCases: readonly KubeletCase[] = [
  deleted('no-volume', { ...missingVolume, containers: [mounted] }, 'ContainerCreating.*FailedMount', UNKNOWN),
  deleted(
    'no-volume-host',
    { ...missingVolume, hostNetwork: true, containers: [mounted] },
    'ContainerCreating.*FailedMount',
    UNKNOWN,
  ),
  deleted('no-image', { containers: [{ ...main, ...absentImage }] }, 'ErrImageNeverPull.*podIP', UNKNOWN),
  deleted(
    'no-config',
    { containers: [{ ...main, envFrom: [{ secretRef: { name: 'absent' } }] }, named('b', STAY_UNTIL_TERM)] },
    'b, 0 restarts: running.*CreateContainerConfigError',
    UNKNOWN,
  ),
  deleted('graceful', { restartPolicy: 'Always', containers: [main] }, 'phase Running', 'phase Succeeded'),
  deleted('host-network', { hostNetwork: true, containers: [main] }, 'phase Running', 'phase Succeeded'),
  deleted(
    'killed',
    { restartPolicy: 'Always', terminationGracePeriodSeconds: 1, containers: [container(STAY)] },
    'phase Running',
    'phase Failed',
  ),
  deleted('completed', { containers: [container('true', { resources })] }, 'phase Succeeded', 'phase Succeeded'),
  {
    ...deleted(
      'crash-loop',
      { restartPolicy: 'Always', containers: [container('exit 3')] },
      '[1-9] restarts: waiting CrashLoopBackOff',
      'phase Failed',
    ),
    varying: restarts,
  },
];

const initCases: readonly KubeletCase[] = [
  deleted(
    'init-running',
    { initContainers: [named('z', 'true'), named('i', STAY_UNTIL_TERM), named('a', 'true')], containers: [main] },
    'i, 0 restarts: running',
    'phase Failed',
  ),
  deleted(
    'last-init-running',
    { initContainers: [named('i', STAY_UNTIL_TERM)], containers: [main] },
    'i, 0 restarts: running',
    'phase Failed',
  ),
  deleted(
    'init-failed',
    { initContainers: [named('i', 'exit 1', { resources }), named('j', 'true')], containers: [main] },
    'phase Failed',
    'phase Failed',
  ),
  deleted(
    'init-no-image',
    { initContainers: [named('i', 'true', absentImage), named('j', 'true')], containers: [main] },
    'ErrImageNeverPull.*podIP',
    UNKNOWN,
  ),
  deleted(
    'init-done-no-image',
    { initContainers: [named('i', 'true')], containers: [{ ...main, ...absentImage }] },
    'ErrImageNeverPull',
    UNKNOWN,
  ),
  {
    ...deleted(
      'init-crash-loop',
      { restartPolicy: 'Always', initContainers: [named('i', 'exit 3')], containers: [main] },
      '[1-9] restarts: waiting CrashLoopBackOff',
      'phase Failed',
    ),
    varying: restarts,
  },
  deleted(
    'sidecar-starting',
    { initContainers: [sidecar(STAY_UNTIL_TERM, { startupProbe: failing })], containers: [main] },
    'side, 0 restarts: running',
    'phase Failed',
  ),
  deleted(
    'sidecar-unready',
    { initContainers: [sidecar(STAY_UNTIL_TERM, { readinessProbe: failing, resources })], containers: [main] },
    'c, 0 restarts: running',
    'phase Succeeded',
  ),
  stages(
    'sidecar-completed',
    { terminationGracePeriodSeconds: 1, initContainers: [sidecar(STAY)], containers: [container('true')] },
    ['phase Succeeded'],
  ),
  stages(
    'sidecar-init-failed',
    { initContainers: [sidecar(STAY_UNTIL_TERM), named('i', 'exit 1')], containers: [main] },
    ['phase Failed.*side, 0 restarts: terminated'],
  ),
];

/** Observes a pod before and after it gets a deadline that has passed. */
const pastDeadline = (pod: string, spec: PodSpec, before: string): KubeletCase =>
  stages(pod, spec, [
    before,
    { patch: pod, body: { spec: { activeDeadlineSeconds: 1 } } },
    'reason DeadlineExceeded.*restarts: terminated',
    { events: pod, reasons: ['DeadlineExceeded'] },
  ]);

const failsOnce = (name: string, script: string): Container =>
  named(name, `[ -e /v/${name} ] || { touch /v/${name}; exit 3; }; ${script}`, { volumeMounts });

// An actual resize is missing: without cgroupsPerQOS, it crashes Kubernetes' kubelet.
export const statusCases: readonly KubeletCase[] = [
  ...deletionCases,
  ...initCases,
  pastDeadline('deadline', { restartPolicy: 'Always', containers: [main] }, 'phase Running'),
  pastDeadline('deadline-no-image', { containers: [{ ...main, ...absentImage }] }, 'NeverPull.*podIP'),
  {
    ...pastDeadline(
      'deadline-crash-loop',
      { restartPolicy: 'Always', containers: [container('exit 3')] },
      '[2-9] restarts: waiting CrashLoopBackOff',
    ),
    varying: restarts,
  },
  stages(
    'sidecar-restarted',
    {
      volumes: [{ name: 'v', emptyDir: {} }],
      initContainers: [{ ...failsOnce('side', STAY_UNTIL_TERM), restartPolicy: 'Always' }],
      containers: [main],
    },
    ['side, 1 restarts: running.*c, 0 restarts: running'],
  ),
  pastDeadline(
    'deadline-init',
    { terminationGracePeriodSeconds: 1, initContainers: [named('i', STAY)], containers: [main] },
    'i, 0 restarts: running',
  ),
  {
    ...stages(
      'restarted',
      {
        volumes: [{ name: 'v', emptyDir: {} }],
        restartPolicy: 'OnFailure',
        initContainers: [failsOnce('i', 'true')],
        containers: [failsOnce('c', STAY_UNTIL_TERM)],
      },
      ['c, 1 restarts: running', { terminate: 'restarted' }, 'phase Succeeded'],
    ),
    varying: collected,
  },
  stages('new-image', { restartPolicy: 'Always', containers: [main] }, [
    'phase Running',
    { patch: 'new-image', body: { spec: { containers: [{ name: 'c', image: 'UPPER' }] } } },
    'waiting InvalidImageName',
    { events: 'new-image', reasons: ['Killing'] },
  ]),
  stages(
    'messages',
    {
      containers: [
        named('file', 'echo bye > /dev/termination-log'),
        named('log', 'echo why; exit 1', { terminationMessagePolicy: 'FallbackToLogsOnError' }),
        named('long', 'seq 2000 > /dev/termination-log'),
        named('absent', '', { command: ['absent'] }),
      ],
    },
    ['phase Failed'],
  ),
  stages('gated', { readinessGates: [{ conditionType: 'naru.test/gate' }], containers: [main] }, [
    'ReadinessGatesNotReady',
    { patch: 'gated/status', body: { status: { conditions: [{ type: 'naru.test/gate', status: 'False' }] } } },
    'but False',
    { patch: 'gated/status', body: { status: { conditions: [{ type: 'naru.test/gate', status: 'True' }] } } },
    '"True","type":"Ready"',
    { patch: 'gated', body: { spec: { activeDeadlineSeconds: 1000 } } },
    'status.observedGeneration: 2',
  ]),
  stages('debugged', { containers: [main] }, [
    'phase Running',
    {
      patch: 'debugged/ephemeralcontainers',
      body: {
        spec: {
          ephemeralContainers: [
            named('stays', STAY_UNTIL_TERM),
            named('exits', 'exit 2'),
            { name: 'absent', ...absentImage },
          ],
        },
      },
    },
    'NeverPull.*"exitCode":2.*"name":"stays".*"running"',
    { terminate: 'debugged' },
    'phase Succeeded',
  ]),
  {
    ...stages('too-large', { containers: [container('true', { resources: tooLarge })] }, ['reason OutOfcpu']),
    varying: /used: \d+, capacity: \d+/gu,
  },
  {
    ...stages('resize-infeasible', { containers: [main] }, [
      'phase Running',
      { patch: 'resize-infeasible/resize', body: { spec: { containers: [{ name: 'c', resources: tooLarge }] } } },
      'PodResizePending.*status.observedGeneration: 2',
      { terminate: 'resize-infeasible' },
      'phase Succeeded',
    ]),
    varying: /capacity: \d+/gu,
  },
];
