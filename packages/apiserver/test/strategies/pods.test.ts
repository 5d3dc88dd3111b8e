import { formatFieldError, type UnstructuredObject } from '@naru/api';
import t from '@naru/testkit/tap';
import { validatePodStatusUpdate } from '../../src/registry/strategies/core/pod-status.ts';
import {
  strategyOf,
  objectOf,
  create,
  spec,
  container,
  pod,
  labels,
  label63,
  type Json,
  checkErrors,
  checkUpdates,
  type UpdateCase,
} from './strategy-fixture.ts';
import { dropUnusedFields } from '../../src/registry/strategies/unused-fields.ts';

await t.test("invalid pods are rejected with upstream's errors", (t) => {
  checkErrors(t, [
    ['Pod', {}, ['spec.containers: Required value']],
    ['Pod', { spec: { containers: [] } }, ['spec.containers: Required value']],
    ['Pod', pod({}, { name: 'A' }), [`spec.containers[0].name: Invalid value: "A": ${label63}`]],
    ['Pod', pod({}, { image: undefined }), ['spec.containers[0].image: Required value']],
    [
      'Pod',
      pod({}, { image: ' nginx:1' }),
      ['spec.containers[0].image: Invalid value: " nginx:1": must not have leading or trailing whitespace'],
    ],
    ['Pod', { spec: { containers: [container(), container()] } }, ['spec.containers[1].name: Duplicate value: "c"']],
    [
      'Pod',
      pod(
        {},
        {
          restartPolicy: 'Never',
          restartPolicyRules: [{ action: 'Restart', exitCodes: { operator: 'In', values: [42] } }],
        },
      ),
      [],
    ],
    [
      'Pod',
      pod({}, { restartPolicyRules: [{ action: 'Explode' }] }),
      [
        'spec.containers[0].restartPolicy: Required value: must specify restartPolicy when restart rules are used',
        'spec.containers[0].restartPolicyRules[0].action: Unsupported value: "Explode": supported values: "Restart", "RestartAllContainers"',
        'spec.containers[0].restartPolicyRules[0].exitCodes: Required value: must be specified',
      ],
    ],
    [
      'Pod',
      pod(
        { restartPolicy: 'Never', volumes: [{ name: 'v', secret: { secretName: 's' } }] },
        {
          resizePolicy: [{ resourceName: 'gpu', restartPolicy: 'RestartContainer' }],
          env: ['v', 'w'].map((volumeName) => ({
            name: volumeName,
            valueFrom: { fileKeyRef: { volumeName, path: '../env', key: 'A' } },
          })),
        },
      ),
      [
        'spec.containers[0].env[0].valueFrom.fileKeyRef.volumeName: Invalid value: "v": referenced volume must be of type emptyDir',
        `spec.containers[0].env[0].valueFrom.fileKeyRef.path: Invalid value: "../env": must not contain '..'`,
        'spec.containers[0].env[1].valueFrom.fileKeyRef.volumeName: Not found: "w"',
        `spec.containers[0].env[1].valueFrom.fileKeyRef.path: Invalid value: "../env": must not contain '..'`,
        'spec.containers[0].resizePolicy: Unsupported value: "gpu": supported values: "cpu", "memory"',
        `spec.containers[0].resizePolicy: Invalid value: "RestartContainer": must be 'NotRequired' when pod \`restartPolicy\` is 'Never'`,
      ],
    ],
    [
      'Pod',
      pod({ hostUsers: false, hostNetwork: true, hostPID: true, hostIPC: true }),
      ['hostNetwork', 'HostPID', 'HostIPC'].map((field) => `spec.${field}: Forbidden: when \`hostUsers\` is false`),
    ],
    ['Pod', pod({ volumes: [{ name: 'v', image: {} }] }), ['spec.volumes[0].image.reference: Required value']],
    [
      'Pod',
      pod({ restartPolicy: 'Sometimes' }),
      ['spec.restartPolicy: Unsupported value: "Sometimes": supported values: "Always", "OnFailure", "Never"'],
    ],
    [
      'Pod',
      pod({}, { ports: [{ containerPort: 70_000 }, { name: 'x_y', containerPort: 1 }] }),
      [
        'spec.containers[0].ports[0].containerPort: Invalid value: 70000: must be between 1 and 65535, inclusive',
        'spec.containers[0].ports[1].name: Invalid value: "x_y": must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)',
      ],
    ],
    [
      'Pod',
      pod({}, { volumeMounts: [{ name: 'v', mountPath: '/v' }] }),
      ['spec.containers[0].volumeMounts[0].name: Not found: "v"'],
    ],
    [
      'Pod',
      pod({ volumes: [{ name: 'v', emptyDir: {}, secret: { secretName: 's' } }] }),
      ['spec.volumes[0].secret: Forbidden: may not specify more than 1 volume type'],
    ],
    ['Pod', pod({ volumes: [{ name: 'v', secret: {} }] }), ['spec.volumes[0].secret.secretName: Required value']],
    [
      'Pod',
      pod({}, { env: [{ name: 'a', value: 'x', valueFrom: { secretKeyRef: { name: 's', key: 'k' } } }] }),
      ['spec.containers[0].env[0].valueFrom: Invalid value: "": may not be specified when `value` is not empty'],
    ],
    [
      'Pod',
      pod({}, { livenessProbe: { httpGet: { port: 'http_x' }, successThreshold: 2 } }),
      [
        'spec.containers[0].livenessProbe.httpGet.port: Invalid value: "http_x": must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)',
        'spec.containers[0].livenessProbe.successThreshold: Invalid value: 2: must be 1',
      ],
    ],
    [
      'Pod',
      pod({}, { readinessProbe: {} }),
      ['spec.containers[0].readinessProbe: Required value: must specify a handler type'],
    ],
    [
      'Pod',
      pod({}, { resources: { limits: { cpu: '1' }, requests: { cpu: '2' } } }),
      ['spec.containers[0].resources.requests: Invalid value: "2": must be less than or equal to cpu limit of 1'],
    ],
    [
      'Pod',
      pod({}, { resources: { limits: { potato: '1' } } }),
      [
        'spec.containers[0].resources.limits[potato]: Invalid value: "potato": must be a standard resource type or fully qualified',
        'spec.containers[0].resources.limits[potato]: Invalid value: "potato": must be a standard resource for containers',
        'spec.containers[0].resources.requests[potato]: Invalid value: "potato": must be a standard resource type or fully qualified',
        'spec.containers[0].resources.requests[potato]: Invalid value: "potato": must be a standard resource for containers',
      ],
    ],
    [
      'Pod',
      pod({ initContainers: [container({ name: 'i', livenessProbe: { exec: { command: ['a'] } } })] }),
      [
        'spec.initContainers[0].livenessProbe: Forbidden: may not be set for init containers without restartPolicy=Always',
      ],
    ],
    [
      'Pod',
      pod({ tolerations: [{ operator: 'Equal' }, { key: 'a', operator: 'Exists', value: 'b' }] }),
      [
        'spec.tolerations[0].operator: Invalid value: "Equal": operator must be Exists when `key` is empty, which means "match all values and all keys"',
        'spec.tolerations[1].operator: Invalid value: "b": value must be empty when `operator` is \'Exists\'',
      ],
    ],
    [
      'Pod',
      pod({
        affinity: { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [] } } },
      }),
      [
        'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms: Required value: must have at least one node selector term',
      ],
    ],
    [
      'Pod',
      pod({ activeDeadlineSeconds: 0 }),
      ['spec.activeDeadlineSeconds: Invalid value: 0: must be between 1 and 2147483647, inclusive'],
    ],
    [
      'Pod',
      pod({
        volumes: [
          {
            name: 'v',
            ephemeral: { volumeClaimTemplate: { metadata: { name: 'x', labels }, spec: { accessModes: [] } } },
          },
        ],
      }),
      [
        'spec.volumes[0].ephemeral.volumeClaimTemplate.metadata.Name: Forbidden: cannot be set',
        'spec.volumes[0].ephemeral.volumeClaimTemplate.spec.accessModes: Required value: at least 1 access mode is required',
        'spec.volumes[0].ephemeral.volumeClaimTemplate.spec.resources[storage]: Required value',
      ],
    ],
    ['PodTemplate', {}, ['template.spec.containers: Required value']],
  ]);
  t.end();
});

await t.test('updates of a pod may change only mutable fields', (t) => {
  checkUpdates(t, [
    ['Pod', pod(), (object) => (((spec(object)['containers'] as Json[])[0] ?? {})['image'] = 'nginx:2'), []],
    ['Pod', pod(), (object) => (spec(object)['tolerations'] = [{ key: 'a', operator: 'Exists' }]), []],
    [
      'Pod',
      pod(),
      (object) => (spec(object)['nodeName'] = 'n2'),
      [
        'spec: Forbidden: pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)\n+ nodeName: "n2"',
      ],
    ],
    [
      'Pod',
      pod(),
      (object) => (spec(object)['containers'] as Json[]).push(container({ name: 'd' })),
      ['spec.containers: Forbidden: pod updates may not add or remove containers'],
    ],
    [
      'Pod',
      pod({ tolerations: [{ key: 'a', operator: 'Exists' }] }),
      (object) => (spec(object)['tolerations'] = []),
      ['spec.tolerations: Forbidden: existing toleration can not be modified except its tolerationSeconds'],
    ],
    [
      'Pod',
      pod({ activeDeadlineSeconds: 5 }),
      (object) => (spec(object)['activeDeadlineSeconds'] = 6),
      ['spec.activeDeadlineSeconds: Invalid value: 6: must be less than or equal to previous value'],
    ],
  ]);
  t.end();
});

await t.test("a pod gets upstream's defaults", async (t) => {
  const { object, errors } = create('Pod', {
    spec: {
      containers: [
        {
          name: 'c',
          image: 'nginx',
          ports: [{ containerPort: 80 }],
          resources: { limits: { cpu: '1', memory: '1Gi' }, requests: { cpu: '500m' } },
          env: [{ name: 'IP', valueFrom: { fieldRef: { fieldPath: 'status.podIP' } } }],
          livenessProbe: { httpGet: { port: 80 } },
          volumeMounts: [{ name: 's', mountPath: '/s' }],
        },
      ],
      volumes: [
        { name: 's', secret: { secretName: 'a' } },
        { name: 'e' },
        { name: 'h', hostPath: { path: '/h' } },
        { name: 'p', projected: { sources: [{ serviceAccountToken: { path: 'token' } }] } },
      ],
      serviceAccountName: 'default',
    },
    status: { phase: 'Running' },
  });
  t.same(errors, []);
  t.same(spec(object), {
    containers: [
      {
        name: 'c',
        image: 'nginx',
        imagePullPolicy: 'Always',
        terminationMessagePath: '/dev/termination-log',
        terminationMessagePolicy: 'File',
        ports: [{ containerPort: 80, protocol: 'TCP' }],
        resources: { limits: { cpu: '1', memory: '1Gi' }, requests: { cpu: '500m', memory: '1Gi' } },
        env: [{ name: 'IP', valueFrom: { fieldRef: { apiVersion: 'v1', fieldPath: 'status.podIP' } } }],
        livenessProbe: {
          httpGet: { port: 80, path: '/', scheme: 'HTTP' },
          timeoutSeconds: 1,
          periodSeconds: 10,
          successThreshold: 1,
          failureThreshold: 3,
        },
        volumeMounts: [{ name: 's', mountPath: '/s' }],
      },
    ],
    serviceAccountName: 'default',
    serviceAccount: 'default',
    volumes: [
      { name: 's', secret: { secretName: 'a', defaultMode: 420 } },
      { name: 'e', emptyDir: {} },
      { name: 'h', hostPath: { path: '/h', type: '' } },
      {
        name: 'p',
        projected: { defaultMode: 420, sources: [{ serviceAccountToken: { path: 'token', expirationSeconds: 3600 } }] },
      },
    ],
    restartPolicy: 'Always',
    terminationGracePeriodSeconds: 30,
    dnsPolicy: 'ClusterFirst',
    enableServiceLinks: true,
    securityContext: {},
    schedulerName: 'default-scheduler',
  });
  t.same(object['status'], { phase: 'Pending', qosClass: 'Burstable' });
  const again = structuredClone(object);
  strategyOf('Pod').applyDefaults?.(again);
  t.same(again, object, 'defaulting is idempotent');
});

await t.test('the pull policy is defaulted from the tag, and the QoS class from the resources', async (t) => {
  for (const [image, policy] of [
    ['nginx', 'Always'],
    ['nginx:latest', 'Always'],
    ['nginx:1.2', 'IfNotPresent'],
    ['host:5000/nginx', 'Always'],
    ['nginx@sha256:abc', 'IfNotPresent'],
  ] as const) {
    const { object } = create('Pod', pod({ volumes: [{ name: 'v', image: { reference: image } }] }, { image }));
    t.equal((spec(object)['containers'] as Json[])[0]?.['imagePullPolicy'], policy, image);
    t.match(spec(object)['volumes'], [{ image: { pullPolicy: policy } }]);
  }
  for (const [requirements, qos] of [
    [{}, 'BestEffort'],
    [{ requests: { cpu: '1' } }, 'Burstable'],
    [{ limits: { cpu: '1', memory: '1Gi' } }, 'Guaranteed'],
    [{ limits: { cpu: '1', memory: '1Gi' }, requests: { cpu: '1000m' } }, 'Guaranteed'],
    [{ limits: { cpu: '1' } }, 'Burstable'],
    [{ requests: { 'example.com/gpu': '1' }, limits: { 'example.com/gpu': '1' } }, 'BestEffort'],
  ] as const) {
    const { object } = create('Pod', pod({}, { resources: requirements }));
    t.equal((object['status'] as Json)['qosClass'], qos, JSON.stringify(requirements));
  }
});

await t.test('likely mistakes in pods and pod templates cause warnings', async (t) => {
  const warningsOf = (kind: string, fields: Json): readonly string[] =>
    strategyOf(kind).warnings?.(objectOf(kind, fields)) ?? [];
  const env = [
    { name: 'T', value: '1' },
    { name: 'T', value: '$(T)2' },
    { name: 'T', value: '3' },
  ];
  const podSpec = { containers: [container({ env })] };
  const hidden = 'hides previous definition of "T", which may be dropped when using apply';
  const template = { spec: podSpec };
  t.same(warningsOf('Pod', { spec: podSpec }), [`spec.containers[0].env[2]: ${hidden}`]);
  for (const kind of ['Deployment', 'ReplicaSet', 'StatefulSet', 'DaemonSet', 'Job'])
    t.same(warningsOf(kind, { spec: { template } }), [`spec.template.spec.containers[0].env[2]: ${hidden}`], kind);
  t.same(warningsOf('CronJob', { spec: { jobTemplate: { spec: { template } } } }), [
    `spec.jobTemplate.spec.template.spec.containers[0].env[2]: ${hidden}`,
  ]);
  const ports = [
    { containerPort: 80, name: 'a' },
    { containerPort: 80, name: 'a', hostPort: 80 },
  ];
  const items = [{ path: 'a' }, { path: 'a/b' }];
  t.same(
    warningsOf('Pod', {
      spec: {
        containers: [container({ ports, resources: { limits: { memory: '100m' } } })],
        nodeSelector: { 'beta.kubernetes.io/os': 'linux' },
        hostAliases: [{ ip: '1.1.1.1' }, { ip: '1.1.1.1' }],
        volumes: [{ name: 'c', configMap: { name: 'm', items } }],
        affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: 'k' }] } },
      },
    }),
    [
      'spec.nodeSelector[beta.kubernetes.io/os]: deprecated since v1.14; use "kubernetes.io/os" instead',
      'volume "c" (ConfigMap "m"): overlapping paths: "a/b" with "a"',
      'spec.hostAliases[1].ip: duplicate ip "1.1.1.1"',
      'spec.containers[0].resources.limits[memory]: fractional byte value "100m" is invalid, must be an integer',
      'spec.containers[0].ports[1]: overlapping port definition with spec.containers[0].ports[0]',
      'spec.containers[0].ports[1]: duplicate port name "a" with spec.containers[0].ports[0], services and probes that select ports by name will use spec.containers[0].ports[0]',
      'spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].labelSelector: a null labelSelector results in matching no pod',
    ],
  );
});

await t.test('setting an unsupported field causes a warning', async (t) => {
  const warningsOf = (kind: string, fields: Json): readonly string[] =>
    dropUnusedFields(`V1${kind}`, { object: objectOf(kind, fields) });
  const podSpec = { securityContext: { seLinuxChangePolicy: 'Recursive' }, containers: [container()] };
  const found = ['securityContext.seLinuxChangePolicy: has no effect: SELinux volume relabeling is not supported'];
  t.same(
    warningsOf('Pod', { spec: podSpec }),
    found.map((each) => `spec.${each}`),
  );
  t.same(
    warningsOf('CronJob', { spec: { jobTemplate: { spec: { template: { spec: podSpec } } } } }),
    found.map((each) => `spec.jobTemplate.spec.template.spec.${each}`),
  );
  t.same(warningsOf('Pod', { spec: { hostUsers: false, containers: [container()] } }), []);
});

await t.test('only a scheduled, unfinished pod gets a deletion grace period', async (t) => {
  const grace = strategyOf('Pod').gracePeriodSeconds;
  const on = (nodeName: string, phase: string): UnstructuredObject =>
    objectOf('Pod', { spec: { nodeName, terminationGracePeriodSeconds: 7 }, status: { phase } });
  t.equal(grace?.(on('', 'Pending'), undefined), 0);
  t.equal(grace?.(on('n', 'Running'), undefined), 7);
  t.equal(grace?.(on('n', 'Running'), 3), 3);
  t.equal(grace?.(on('n', 'Succeeded'), 3), 0);
  const fields = strategyOf('Pod').selectableFields;
  t.equal(fields?.['spec.nodeName']?.(on('n', 'Running')), 'n');
  t.equal(fields?.['status.phase']?.(on('n', 'Running')), 'Running');
});

await t.test("an absent field is validated as Go's zero value", async (t) => {
  const preferred = { weight: 1, podAffinityTerm: {} };
  const preference = { matchExpressions: [{ key: 'a' }], matchFields: [{ operator: 'In', values: ['a'] }] };
  const affinity = {
    nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 1 }, { preference }] },
    podAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [preferred, { weight: 1 }] },
  };
  const terms = 'spec.affinity.podAffinity.preferredDuringSchedulingIgnoredDuringExecution';
  const node = 'spec.affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution[1]';
  const { errors } = create('Pod', pod({ affinity, readinessGates: [{}] }, { livenessProbe: { httpGet: {} } }));
  t.strictSame(
    errors.filter((each) => !/name part must consist/u.test(each)),
    [
      'spec.containers[0].livenessProbe.httpGet.port: Invalid value: 0: must be between 1 and 65535, inclusive',
      `${node}.weight: Invalid value: 0: must be in the range 1-100`,
      `${node}.preference.matchExpressions[0].operator: Invalid value: "": not a valid selector operator`,
      `${node}.preference.matchFields[0].key: Invalid value: "": not a valid field selector key`,
      ...[0, 1].flatMap((i) => [
        `${terms}[${i}].podAffinityTerm.topologyKey: Required value: can not be empty`,
        `${terms}[${i}].podAffinityTerm.topologyKey: Invalid value: "": name part must be non-empty`,
      ]),
      'spec.readinessGates[0].conditionType: Invalid value: "": name part must be non-empty',
    ],
  );
  t.match(create('Endpoints', { subsets: [{ addresses: [{ ip: '10.0.0.1' }], ports: [{}] }] }).errors, [
    'subsets[0].ports[0].port: Invalid value: 0: must be between 1 and 65535, inclusive',
  ]);
});

await t.test('a mirror pod needs a node name', (t) => {
  const metadata = { annotations: { 'kubernetes.io/config.mirror': 'x' } };
  t.same(create('Pod', { metadata, ...pod() }).errors, [
    'metadata.annotations[kubernetes.io/config.mirror]: Invalid value: "x": must set spec.nodeName if mirror pod annotation is set',
  ]);
  t.same(create('Pod', { metadata, ...pod({ nodeName: 'n' }) }).errors, []);
  t.end();
});

await t.test("a gated pod's nodeSelector may gain keys, but not change or lose them", async (t) => {
  const gated = pod({ schedulingGates: [{ name: 'g' }], nodeSelector: { a: '1' } });
  const to = (nodeSelector: object, errors: readonly string[]): UpdateCase => [
    'Pod',
    gated,
    (object) => void (spec(object)['nodeSelector'] = nodeSelector),
    errors,
  ];
  const rejected = (value: string): string =>
    `spec.nodeSelector: Invalid value: ${value}: only additions to spec.nodeSelector are allowed (no mutations or deletions)`;
  checkUpdates(t, [
    to({ a: '1', b: '2' }, []),
    to({ a: '2' }, [rejected('{"a":"2"}')]),
    to({ b: '1' }, [rejected('{"b":"1"}')]),
  ]);
});

await t.test('the first of status.hostIPs must equal status.hostIP', async (t) => {
  const { object: old } = create('Pod', pod());
  const errorsOf = (hostIP: string, ...ips: string[]): string[] => {
    const status = { ...(old['status'] as object), hostIP, hostIPs: ips.map((ip) => ({ ip })) };
    return validatePodStatusUpdate({ ...old, status }, old).map(formatFieldError);
  };
  t.same(errorsOf('10.0.0.1'), []);
  t.same(errorsOf('10.0.0.1', '10.0.0.1', 'fd00::1'), []);
  t.same(errorsOf('10.0.0.1', 'fd00::1', '10.0.0.1'), [
    'status.hostIPs[0].ip: Invalid value: "fd00::1": must be equal to `hostIP`',
  ]);
});
