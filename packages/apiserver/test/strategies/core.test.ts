import { formatFieldError, isDns1123Subdomain } from '@naru/api';
import t from '@naru/testkit/tap';
import { keepAllocatedFields } from '../../src/registry/strategies/core/service-fields.ts';
import {
  strategyOf,
  objectOf,
  create,
  context,
  spec,
  labels,
  service,
  type Json,
  type UpdateCase,
  checkDefaults,
  checkErrors,
  checkUpdates,
  cidrMessage,
} from './strategy-fixture.ts';

const claimSpec = (fields: Json = {}): Json => ({
  spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '2Gi' } }, ...fields },
});

const volumeSpec = (fields: Json = {}): Json => ({
  spec: { accessModes: ['ReadWriteOnce'], capacity: { storage: '1Gi' }, ...fields },
});

const atZone = (key: string, zone = 'a'): Json => ({
  required: { nodeSelectorTerms: [{ matchExpressions: [{ key, operator: 'In', values: [zone] }] }] },
});

const immutableClaim =
  'spec: Forbidden: spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims';

const volumeUpdates: readonly UpdateCase[] = [
  ['PersistentVolumeClaim', claimSpec(), (claim) => (spec(claim)['volumeName'] = 'v'), []],
  [
    'PersistentVolumeClaim',
    claimSpec({ volumeName: 'v' }),
    (claim) => (spec(claim)['volumeName'] = 'w'),
    [immutableClaim],
  ],
  ['PersistentVolumeClaim', claimSpec(), (claim) => (spec(claim)['storageClassName'] = 'late'), []],
  [
    'PersistentVolumeClaim',
    claimSpec({ storageClassName: 'a' }),
    (claim) => (spec(claim)['storageClassName'] = 'b'),
    [immutableClaim],
  ],
  [
    'PersistentVolumeClaim',
    claimSpec(),
    (claim) => (spec(claim)['resources'] = { requests: { storage: '3Gi' } }),
    [immutableClaim],
  ],
  [
    'PersistentVolume',
    volumeSpec({ hostPath: { path: '/a' } }),
    (volume) => (spec(volume)['volumeMode'] = 'Block'),
    ['volumeMode: Invalid value: "Block": field is immutable'],
  ],
  [
    'PersistentVolume',
    volumeSpec({ hostPath: { path: '/a' } }),
    (volume) => (spec(volume)['nodeAffinity'] = atZone('z')),
    [],
  ],
  [
    'PersistentVolume',
    volumeSpec({ local: { path: '/a' }, nodeAffinity: atZone('failure-domain.beta.kubernetes.io/zone') }),
    (volume) => (spec(volume)['nodeAffinity'] = atZone('topology.kubernetes.io/zone')),
    [],
  ],
  [
    'PersistentVolume',
    volumeSpec({ local: { path: '/a' }, nodeAffinity: atZone('z') }),
    (volume) => (spec(volume)['nodeAffinity'] = atZone('z', 'b')),
    [`nodeAffinity: Invalid value: ${JSON.stringify(atZone('z', 'b'))}: field is immutable`],
  ],
  [
    'PersistentVolume',
    {
      metadata: { name: 'a', annotations: { 'pv.kubernetes.io/provisioned-by': 'naru.dev/local' } },
      ...volumeSpec({ local: { path: '/a' }, nodeAffinity: atZone('z') }),
    },
    (volume) => (spec(volume)['nodeAffinity'] = atZone('z', 'b')),
    [],
  ],
  [
    'PersistentVolume',
    volumeSpec({ csi: { driver: 'd', volumeHandle: '1' } }),
    (volume) => ((spec(volume)['csi'] as Json)['controllerExpandSecretRef'] = { name: 's', namespace: 'n' }),
    [],
  ],
  [
    'PersistentVolume',
    volumeSpec({ csi: { driver: 'd', volumeHandle: '1' } }),
    (volume) => ((spec(volume)['csi'] as Json)['volumeHandle'] = '2'),
    ['spec.persistentvolumesource: Forbidden: spec.persistentvolumesource is immutable after creation'],
  ],
];

await t.test("core objects get upstream's defaults", (t) => {
  checkDefaults(t, [
    [
      'Service',
      service({ type: 'NodePort', sessionAffinity: 'ClientIP' }),
      spec,
      {
        ports: [{ port: 80, protocol: 'TCP', targetPort: 80 }],
        selector: labels,
        type: 'NodePort',
        sessionAffinity: 'ClientIP',
        sessionAffinityConfig: { clientIP: { timeoutSeconds: 10_800 } },
        externalTrafficPolicy: 'Cluster',
        internalTrafficPolicy: 'Cluster',
      },
    ],
    [
      'Namespace',
      { metadata: { name: 'a', namespace: undefined } },
      (object) => [object.metadata.labels, object['spec'], object['status']],
      [{ 'kubernetes.io/metadata.name': 'a' }, { finalizers: ['kubernetes'] }, { phase: 'Active' }],
    ],
    [
      'Secret',
      { data: { a: 'MQ==' }, stringData: { b: '2' } },
      (object) => [object['type'], object['data'], object['stringData']],
      ['Opaque', { a: 'MQ==', b: 'Mg==' }, undefined],
    ],
    ['Node', { spec: { podCIDR: '127.3.0.0/24' } }, (object) => spec(object)['podCIDRs'], ['127.3.0.0/24']],
    [
      'LimitRange',
      { spec: { limits: [{ type: 'Container', max: { cpu: '2' }, min: { memory: '1Mi' } }] } },
      (object) => (spec(object)['limits'] as Json[])[0],
      {
        type: 'Container',
        max: { cpu: '2' },
        min: { memory: '1Mi' },
        default: { cpu: '2' },
        defaultRequest: { cpu: '2', memory: '1Mi' },
      },
    ],
  ]);
  t.end();
});

await t.test("invalid core objects are rejected with upstream's errors", (t) => {
  checkErrors(t, [
    ['Service', { spec: {} }, ['spec.ports: Required value']],
    [
      'Service',
      service({ ports: [{ port: 80 }, { port: 80 }] }),
      [
        'spec.ports[0].name: Required value',
        'spec.ports[1].name: Required value',
        'spec.ports[1]: Duplicate value: {"port":80,"protocol":"TCP"}',
      ],
    ],
    ['Service', service({ type: 'ExternalName' }), ['spec.externalName: Required value']],
    [
      'Service',
      service({ ports: [{ port: 80, nodePort: 30_000 }] }),
      ["spec.ports[0].nodePort: Forbidden: may not be used when `type` is 'ClusterIP'"],
    ],
    [
      'Service',
      service({ clusterIP: '1.2.3' }),
      ['spec.clusterIPs[0]: Invalid value: "1.2.3": must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)'],
    ],
    [
      'Service',
      service({ type: 'Magic' }),
      [
        'spec.type: Unsupported value: "Magic": supported values: "ClusterIP", "ExternalName", "LoadBalancer", "NodePort"',
      ],
    ],
    [
      'ConfigMap',
      { data: { 'a/b': '1' } },
      [
        "data[a/b]: Invalid value: \"a/b\": a valid config key must consist of alphanumeric characters, '-', '_' or '.' (e.g. 'key.name',  or 'KEY_NAME',  or 'key-name', regex used for validation is '[-._a-zA-Z0-9]+')",
      ],
    ],
    ['Secret', { type: 'constructor' }, []],
    ['Secret', { type: 'kubernetes.io/tls', data: { 'tls.crt': '' } }, ['data[tls.key]: Required value']],
    ['Service', {}, ['spec.ports: Required value']],
    [
      'PersistentVolume',
      { spec: { accessModes: ['ReadWriteOnce'], capacity: { cpu: '1' }, hostPath: { path: '/x' } } },
      ['spec.capacity: Unsupported value: {"cpu":"1"}: supported values: "storage"'],
    ],
    [
      'Node',
      { spec: { podCIDRs: ['10.0.0.0/24/garbage'] } },
      [`spec.podCIDRs[0]: Invalid value: "10.0.0.0/24/garbage": ${cidrMessage}`],
    ],
    [
      'Node',
      { spec: { taints: [{ key: 'a', effect: 'No' }] } },
      [
        'metadata.taints[0].effect: Unsupported value: "No": supported values: "NoSchedule", "PreferNoSchedule", "NoExecute"',
      ],
    ],
    [
      'Event',
      { involvedObject: { namespace: 'other' } },
      ['involvedObject.namespace: Invalid value: "other": does not match event.namespace'],
    ],
    [
      'PersistentVolumeClaim',
      { spec: {} },
      [
        'spec.accessModes: Required value: at least 1 access mode is required',
        'spec.resources[storage]: Required value',
      ],
    ],
    [
      'PersistentVolumeClaim',
      {
        spec: {
          accessModes: ['ReadWriteOncePod', 'ReadWriteOnce'],
          resources: { requests: { storage: '1Gi' } },
          storageClassName: 'No',
          dataSourceRef: { kind: 'Pod', name: '' },
        },
      },
      [
        'spec.accessModes: Forbidden: may not use ReadWriteOncePod with other access modes',
        `spec.storageClassName: Invalid value: "No": ${isDns1123Subdomain('No').join()}`,
        ...['dataSource', 'dataSourceRef'].flatMap((field) => [
          `spec.${field}.name: Required value`,
          `spec.${field}: Invalid value: "Pod": must be 'PersistentVolumeClaim' when referencing the default apiGroup`,
        ]),
      ],
    ],
    [
      'PersistentVolume',
      { spec: { accessModes: ['ReadWriteOnce'], capacity: { storage: '1Gi' }, local: { path: '/x' } } },
      ['spec.nodeAffinity: Required value: Local volume requires node affinity'],
    ],
    ...(
      [
        [{ nfs: { server: 'nas', path: '/x' } }, true],
        [{ hostPath: { path: '/x' } }, false],
        [{ csi: { driver: 'a.io', volumeHandle: 'x' } }, false],
      ] as const
    ).map(
      ([source, isAllowed]) =>
        [
          'PersistentVolume',
          {
            metadata: { name: 'a', annotations: { 'volume.beta.kubernetes.io/mount-options': 'ro' } },
            spec: { accessModes: ['ReadWriteOnce'], capacity: { storage: '1Gi' }, ...source },
          },
          isAllowed
            ? []
            : [
                'metadata.annotations.volume.beta.kubernetes.io/mount-options: Forbidden: may not specify mount options for this volume type',
              ],
        ] as const,
    ),
  ]);
  t.end();
});

await t.test('updates of core objects may change only mutable fields', (t) => {
  checkUpdates(t, [
    [
      'Service',
      service({ clusterIP: '127.101.0.5' }),
      (object) => {
        spec(object)['clusterIP'] = '127.101.0.6';
      },
      ['spec.clusterIPs[0]: Invalid value: ["127.101.0.6"]: may not change once set'],
    ],
    [
      'Service',
      service({ clusterIP: '127.101.0.5' }),
      (object) => {
        delete spec(object)['clusterIP'];
        delete spec(object)['clusterIPs'];
      },
      [],
    ],
    [
      'Node',
      { spec: { podCIDR: '127.3.0.0/24' } },
      (object) => {
        spec(object)['podCIDR'] = '127.3.1.0/24';
        spec(object)['podCIDRs'] = ['127.3.1.0/24'];
      },
      ['spec.podCIDRs: Forbidden: node updates may not change podCIDR except from "" to valid'],
    ],
    [
      'ConfigMap',
      { data: { a: '1' }, immutable: true },
      (object) => (object['data'] = { a: '2' }),
      ['data: Forbidden: field is immutable when `immutable` is set'],
    ],
    [
      'Secret',
      { data: {} },
      (object) => (object['type'] = 'example.com/x'),
      ['type: Invalid value: "example.com/x": field is immutable'],
    ],
    ...volumeUpdates,
  ]);
  t.end();
});

await t.test('the resource names, quantities and scopes of quotas and LimitRanges are validated', async (t) => {
  const quota = (spec: Json): string[] => create('ResourceQuota', { spec }).errors;
  t.same(quota({ hard: { nonsense: '1' } }), [
    'spec.hard[nonsense]: Invalid value: "nonsense": must be a standard resource type or fully qualified',
    'spec.hard[nonsense]: Invalid value: "nonsense": must be a standard resource for quota',
  ]);
  t.same(quota({ hard: { storage: '1' } }), [
    'spec.hard[storage]: Invalid value: "storage": must be a standard resource for quota',
  ]);
  t.same(quota({ hard: { pods: '0.5' } }), ['spec.hard[pods]: Invalid value: "500m": must be an integer']);
  const fine = { pods: '5', cpu: '500m', 'requests.storage': '1Gi', 'count/jobs.batch': '1', 'hugepages-2Mi': '2Mi' };
  t.same(quota({ hard: { ...fine, 'gold.storageclass.storage.k8s.io/requests.storage': '1Gi' } }), []);

  const both = ['BestEffort', 'NotBestEffort'];
  t.same(quota({ hard: { pods: '1' }, scopes: both }), [
    'spec.scopes: Invalid value: ["BestEffort","NotBestEffort"]: conflicting scopes',
  ]);
  t.same(quota({ hard: { pods: '1' }, scopes: ['Some'] }), ['spec.scopes: Invalid value: ["Some"]: unsupported scope']);
  t.same(quota({ hard: { pods: '1', cpu: '1' }, scopes: ['BestEffort'] }), [
    'spec.scopes: Invalid value: ["BestEffort"]: unsupported scope applied to resource',
  ]);
  t.same(quota({ hard: { services: '1' }, scopes: ['Terminating'] }), [
    'spec.scopes: Invalid value: ["Terminating"]: unsupported scope applied to resource',
  ]);
  const path = 'spec.scopeSelector.matchExpressions';
  const selects = (matchExpressions: Json[]): string[] =>
    quota({ hard: { pods: '1' }, scopeSelector: { matchExpressions } });
  t.same(selects([{ scopeName: 'PriorityClass', operator: 'In', values: ['high'] }]), []);
  t.same(selects([{ scopeName: 'PriorityClass', operator: 'In' }]), [
    `${path}.values: Required value: must be at least one value when \`operator\` is 'In' or 'NotIn' for scope selector`,
  ]);
  t.same(selects([{ scopeName: 'Some', operator: 'Like' }]), [
    `${path}.scopeName: Invalid value: "Some": unsupported scope`,
    `${path}.operator: Invalid value: "Like": not a valid selector operator`,
  ]);

  const limits = (limit: Json): string[] => create('LimitRange', { spec: { limits: [limit] } }).errors;
  const ratio = 'spec.limits[0].maxLimitRequestRatio[cpu]';
  t.same(limits({ type: 'Container', maxLimitRequestRatio: { cpu: '0.5' } }), [
    `${ratio}: Invalid value: "500m": ratio 500m is less than 1`,
  ]);
  t.same(limits({ type: 'Pod', min: { cpu: '1' }, max: { cpu: '2' }, maxLimitRequestRatio: { cpu: '3' } }), [
    `${ratio}: Invalid value: "3": ratio 3 is greater than max/min = 2.000000`,
  ]);
  t.same(limits({ type: 'Pod', min: { cpu: '1' }, max: { cpu: '2' }, maxLimitRequestRatio: { cpu: '2' } }), []);
  t.same(limits({ type: 'Container', min: { cpu: '2' }, max: { cpu: '1' } }), [
    'spec.limits[0].min[cpu]: Invalid value: "2": min value 2 is greater than max value 1',
    'spec.limits[0].defaultRequest[cpu]: Invalid value: "1": min value 2 is greater than default request value 1',
    'spec.limits[0].default[cpu]: Invalid value: "2": min value 2 is greater than default value 1',
  ]);
});

await t.test("a bound PVC's request may grow, and shrink only while it exceeds the capacity", async (t) => {
  const strategy = strategyOf('PersistentVolumeClaim');
  const status = { phase: 'Bound', capacity: { storage: '1Gi' } };
  const ask = (storage: string): string[] => {
    const old = { ...create('PersistentVolumeClaim', claimSpec({ volumeName: 'v' })).object, status };
    const claim = structuredClone(old);
    spec(claim)['resources'] = { requests: { storage } };
    return (strategy.validateUpdate?.(claim, old) ?? []).map(formatFieldError);
  };
  t.same(ask('3Gi'), []);
  t.same(ask('1500Mi'), []);
  t.same(ask('1Gi'), ['spec.resources.requests.storage: Forbidden: field can not be less than status.capacity']);
});

await t.test('a PersistentVolume records its last phase transition time', async (t) => {
  const strategy = strategyOf('PersistentVolume');
  const { object: old } = create('PersistentVolume', volumeSpec({ hostPath: { path: '/a' } }));
  const write = (status: Json): unknown => {
    const volume = { ...structuredClone(old), status };
    strategy.prepareForStatusUpdate?.(volume, old, { now: 'later' });
    return volume.status;
  };
  t.same(write({ phase: 'Pending' }), { phase: 'Pending', lastPhaseTransitionTime: context.now });
  t.same(write({ phase: 'Bound' }), { phase: 'Bound', lastPhaseTransitionTime: 'later' });
  t.same(write({ phase: 'Bound', lastPhaseTransitionTime: 'x' }), { phase: 'Bound', lastPhaseTransitionTime: 'x' });
});

await t.test(
  'an update of a Service keeps its allocations, and drops fields that its new type does not use',
  async (t) => {
    const strategy = strategyOf('Service');
    const { object: old } = create('Service', service({ type: 'NodePort', clusterIP: '127.101.0.5' }));
    (spec(old)['ports'] as Json[])[0] = { port: 80, protocol: 'TCP', targetPort: 80, nodePort: 30_080 };
    const bare = objectOf('Service', service({ type: 'NodePort' }));
    strategy.applyDefaults?.(bare);
    strategy.prepareForUpdate?.(bare, old, context);
    t.equal(spec(bare)['clusterIP'], '127.101.0.5');
    t.equal((spec(bare)['ports'] as Json[])[0]?.['nodePort'], 30_080);
    const internal = structuredClone(old);
    spec(internal)['type'] = 'ClusterIP';
    strategy.applyDefaults?.(internal);
    strategy.prepareForUpdate?.(internal, old, context);
    t.equal((spec(internal)['ports'] as Json[])[0]?.['nodePort'], undefined);
    t.same(strategy.validateUpdate?.(internal, old), []);
  },
);

await t.test('only a LoadBalancer Service may have ingress addresses in its status', async (t) => {
  const check = (type: string, ingress: readonly Json[]): string[] => {
    const { object } = create('Service', service({ type }));
    const old = structuredClone(object);
    object['status'] = { loadBalancer: { ingress } };
    return (strategyOf('Service').validateStatusUpdate?.(object, old) ?? []).map(formatFieldError);
  };
  t.same(check('ClusterIP', [{ ip: '1.2.3.4' }]), [
    "status.loadBalancer.ingress: Forbidden: may only be used when `spec.type` is 'LoadBalancer'",
  ]);
  t.same(check('LoadBalancer', [{ ip: '1.2.3.4', ipMode: 'VIP' }, { hostname: 'a.example.com' }]), []);
  t.same(check('LoadBalancer', [{ hostname: '1.2.3.4' }]), [
    'status.loadBalancer.ingress[0].hostname: Invalid value: "1.2.3.4": must be a DNS name, not an IP address',
  ]);
});

await t.test('a hostPath volume may not contain backsteps, and a PVC must request storage', (t) => {
  const volume = (source: Json): string[] =>
    create('PersistentVolume', { spec: { accessModes: ['ReadWriteOnce'], capacity: { storage: '1Gi' }, ...source } })
      .errors;
  t.same(volume({ hostPath: { path: '/x/../y' } }), [
    `spec.hostPath.path: Invalid value: "/x/../y": must not contain '..'`,
  ]);
  t.same(volume({ hostPath: { path: '/x' } }), []);
  t.same(
    create('PersistentVolumeClaim', {
      spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '0' } } },
    }).errors,
    ['spec.resources[storage]: Invalid value: "0": must be greater than zero'],
  );
  t.end();
});

await t.test('the source ranges, cluster IP and ports of a Service must suit its type', (t) => {
  const errorsOf = (spec: Json, metadata: Json = {}): string[] =>
    create('Service', { metadata, spec: { ports: [{ port: 80 }], ...spec } }).errors;
  const onlyBalanced = "Forbidden: may only be used when `type` is 'LoadBalancer'";
  t.same(errorsOf({ loadBalancerSourceRanges: ['10.0.0.0/8'] }), [`spec.LoadBalancerSourceRanges: ${onlyBalanced}`]);
  const annotation = 'service.beta.kubernetes.io/load-balancer-source-ranges';
  t.same(errorsOf({}, { annotations: { [annotation]: '10.0.0.0/8' } }), [
    `metadata.annotations[${annotation}]: ${onlyBalanced}`,
  ]);
  t.same(errorsOf({ type: 'LoadBalancer', loadBalancerSourceRanges: [' 10.0.0.0/8', 'x'] }), [
    `spec.LoadBalancerSourceRanges[1]: Invalid value: "x": ${cidrMessage}`,
  ]);
  for (const type of ['NodePort', 'LoadBalancer'])
    t.same(errorsOf({ type, clusterIP: 'None' }), [
      `spec.clusterIPs[0]: Invalid value: "None": may not be set to 'None' for ${type} services`,
    ]);
  t.same(errorsOf({ type: 'LoadBalancer', ports: [{ port: 10_250 }] }), [
    'spec.ports[0]: Invalid value: 10250: may not expose port 10250 externally since it is used by kubelet',
  ]);
  t.end();
});

await t.test("a Node's allocatable resources default to its capacity", async (t) => {
  const allocatableOf = (status: object): unknown =>
    (create('Node', { status }).object['status'] as { allocatable?: object }).allocatable;
  t.same(allocatableOf({ capacity: { cpu: '2' } }), { cpu: '2' });
  t.same(allocatableOf({ capacity: { cpu: '2' }, allocatable: { cpu: '1' } }), { cpu: '1' });
});

await t.test("a Node's providerID may be set once, and its externalID is immutable", async (t) => {
  checkUpdates(t, [
    ['Node', { spec: {} }, (node) => void (spec(node)['providerID'] = 'a'), []],
    [
      'Node',
      { spec: { providerID: 'a' } },
      (node) => void (spec(node)['providerID'] = 'b'),
      ['spec.providerID: Forbidden: node updates may not change providerID except from "" to valid'],
    ],
    [
      'Node',
      { spec: {} },
      (node) => void (spec(node)['externalID'] = 'a'),
      ['[]: Forbidden: node updates may only change labels, taints, or capacity'],
    ],
  ]);
});

await t.test(
  "a resource that a quota's scope does not support is reported once, even if the scope repeats",
  async (t) => {
    const scopes = ['BestEffort', 'BestEffort'];
    checkErrors(t, [
      ['ResourceQuota', { spec: { hard: { pods: '1' }, scopes } }, []],
      [
        'ResourceQuota',
        { spec: { hard: { cpu: '1' }, scopes } },
        [`spec.scopes: Invalid value: ${JSON.stringify(scopes)}: unsupported scope applied to resource`],
      ],
    ]);
  },
);

type Spec = Parameters<typeof keepAllocatedFields>[0];

await t.test('an update keeps an omitted cluster IP, unless the Service becomes an ExternalName', async (t) => {
  const addresses = { clusterIP: '10.0.0.1', clusterIPs: ['10.0.0.1'] };
  const updated = (spec: Spec): Spec => {
    keepAllocatedFields(spec, { type: 'ClusterIP', ...addresses });
    return spec;
  };
  t.same(updated({ type: 'NodePort' }), { type: 'NodePort', ...addresses });
  t.same(updated({ type: 'ExternalName' }), { type: 'ExternalName' });
  t.same(updated({ type: 'ExternalName', ...addresses }), { type: 'ExternalName' }, 'unchanged addresses are dropped');
  t.same(
    updated({ type: 'ExternalName', clusterIP: '10.0.0.2' }),
    { type: 'ExternalName', clusterIP: '10.0.0.2' },
    'a changed address is left for validation to reject',
  );
});
