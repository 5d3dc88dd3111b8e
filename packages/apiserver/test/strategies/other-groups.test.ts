import { builtInResources, validateValue, type UnstructuredObject } from '@naru/api';
import { nameProblems, nameRuleOf } from '@naru/api/rules';
import { csrStrategy } from '../../src/registry/strategies/certificates/certificate-signing-request.ts';
import { registrationFor } from '../../src/registry/resource-stack.ts';
import { clientConfigErrors } from '../../src/registry/strategies/admissionregistration/webhook-client-config.ts';
import { structuralErrors } from '../../src/registry/strategies/apiextensions/structural-rules.ts';
import {
  objectOf,
  create,
  context,
  spec,
  pod,
  type Json,
  checkDefaults,
  checkErrors,
  checkUpdates,
} from './strategy-fixture.ts';
import t from '@naru/testkit/tap';

const cidrMessage = 'must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)';

const csr = Buffer.from('-----BEGIN CERTIFICATE REQUEST-----').toString('base64');

await t.test('defaults are upstream’s', (t) => {
  checkDefaults(t, [
    [
      'NetworkPolicy',
      { spec: { podSelector: {}, egress: [{ ports: [{ port: 53 }] }] } },
      spec,
      { podSelector: {}, policyTypes: ['Ingress', 'Egress'], egress: [{ ports: [{ port: 53, protocol: 'TCP' }] }] },
    ],
    [
      'ClusterRoleBinding',
      {
        roleRef: { kind: 'ClusterRole', name: 'r' },
        subjects: [
          { kind: 'User', name: 'u' },
          { kind: 'ServiceAccount', name: 's', namespace: 'n' },
        ],
      },
      (object) => [object['roleRef'], object['subjects']],
      [
        { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'r' },
        [
          { apiGroup: 'rbac.authorization.k8s.io', kind: 'User', name: 'u' },
          { kind: 'ServiceAccount', name: 's', namespace: 'n' },
        ],
      ],
    ],
    [
      'CertificateSigningRequest',
      { spec: { username: 'mallory', groups: ['system:masters'], signerName: 'a/b' } },
      spec,
      { username: 'alice', groups: ['devs'], signerName: 'a/b' },
    ],
  ]);
  t.end();
});

await t.test('bad objects are refused with upstream’s errors', (t) => {
  checkErrors(t, [
    [
      'CertificateSigningRequest',
      { spec: { request: csr, signerName: 'a/b', usages: ['signing', 'client auth', 'signing'] } },
      ['spec.usages[2]: Duplicate value: "signing"'],
    ],
    [
      'Lease',
      { spec: { leaseDurationSeconds: 0 } },
      ['spec.leaseDurationSeconds: Invalid value: 0: must be greater than 0'],
    ],
    [
      'EndpointSlice',
      { addressType: 'IPv4', endpoints: [{ addresses: [] }, { addresses: ['x'] }], ports: [] },
      [
        'endpoints[0].addresses: Required value: must contain at least 1 address',
        'endpoints[1].addresses[0]: Invalid value: "x": must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)',
      ],
    ],
    ['Ingress', { spec: {} }, ['spec: Invalid value: null: either `defaultBackend` or `rules` must be specified']],
    [
      'ClusterRole',
      { rules: [{ apiGroups: [''], resources: ['pods'], verbs: [] }] },
      ['rules[0].verbs: Required value: verbs must contain at least one value'],
    ],
    [
      'PriorityClass',
      { metadata: { name: 'x' }, value: 2_000_000_000 },
      ['value: Forbidden: maximum allowed value of a user defined priority is 1000000000'],
    ],
    ['CSIDriver', {}, []],
    [
      'CSIDriver',
      { spec: { fsGroupPolicy: 'Some' } },
      ['spec.fsGroupPolicy: Unsupported value: "Some": supported values: "ReadWriteOnceWithFSType", "File", "None"'],
    ],
  ]);
  t.end();
});

await t.test('updates change what upstream lets them change', (t) => {
  checkUpdates(t, [
    [
      'ClusterRoleBinding',
      { roleRef: { kind: 'ClusterRole', name: 'a' } },
      (object) => ((object['roleRef'] as Json)['name'] = 'b'),
      [
        'roleRef: Invalid value: {"kind":"ClusterRole","name":"b","apiGroup":"rbac.authorization.k8s.io"}: cannot change roleRef',
      ],
    ],
  ]);
  t.end();
});

await t.test('a schema of an int or a string may say that it is a string', async (t) => {
  const size = { type: 'string', 'x-kubernetes-int-or-string': true } as const;
  t.same(structuralErrors({ type: 'object', properties: { size } }, 'schema'), []);
  t.same(validateValue({ size: 5 }, { type: 'object', properties: { size } }), []);
});

await t.test('volumes, services, networks and webhooks are refused with upstream’s errors', async (t) => {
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

  const service = (spec: Json, metadata: Json = {}): string[] =>
    create('Service', { metadata, spec: { ports: [{ port: 80 }], ...spec } }).errors;
  const onlyBalanced = "Forbidden: may only be used when `type` is 'LoadBalancer'";
  t.same(service({ loadBalancerSourceRanges: ['10.0.0.0/8'] }), [`spec.LoadBalancerSourceRanges: ${onlyBalanced}`]);
  const annotation = 'service.beta.kubernetes.io/load-balancer-source-ranges';
  t.same(service({}, { annotations: { [annotation]: '10.0.0.0/8' } }), [
    `metadata.annotations[${annotation}]: ${onlyBalanced}`,
  ]);
  t.same(service({ type: 'LoadBalancer', loadBalancerSourceRanges: [' 10.0.0.0/8', 'x'] }), [
    `spec.LoadBalancerSourceRanges[1]: Invalid value: "x": ${cidrMessage}`,
  ]);
  for (const type of ['NodePort', 'LoadBalancer'])
    t.same(service({ type, clusterIP: 'None' }), [
      `spec.clusterIPs[0]: Invalid value: "None": may not be set to 'None' for ${type} services`,
    ]);
  t.same(service({ type: 'LoadBalancer', ports: [{ port: 10_250 }] }), [
    'spec.ports[0]: Invalid value: 10250: may not expose port 10250 externally since it is used by kubelet',
  ]);

  const peer = (ipBlock: Json): string[] =>
    create('NetworkPolicy', { spec: { ingress: [{ from: [{ ipBlock }] }] } }).errors;
  const block = 'spec.ingress[0].from[0].ipBlock';
  t.same(peer({ cidr: 'x' }), [`${block}.cidr: Invalid value: "x": ${cidrMessage}`]);
  t.same(peer({ cidr: '10.0.0.0/8', except: ['10.1.0.0/16', '11.0.0.0/16', '10.0.0.0/8', 'x', '::/0'] }), [
    `${block}.except[1]: Invalid value: "11.0.0.0/16": must be a strict subset of \`cidr\``,
    `${block}.except[2]: Invalid value: "10.0.0.0/8": must be a strict subset of \`cidr\``,
    `${block}.except[3]: Invalid value: "x": ${cidrMessage}`,
    `${block}.except[4]: Invalid value: "::/0": must be a strict subset of \`cidr\``,
  ]);
  t.same(peer({ cidr: '2001:db8::/32', except: ['2001:db8:1::/48', '::ffff:1.2.3.4/128'] }), [
    `${block}.except[1]: Invalid value: "::ffff:1.2.3.4/128": must be a strict subset of \`cidr\``,
  ]);
  t.same(peer({ cidr: '::/0', except: ['::1/128', '1::/16', '1:2:3:4:5:6:7:8/128', '::1.2.3.4/127'] }), []);

  const webhook = (fields: Json): string[] =>
    create('ValidatingWebhookConfiguration', {
      webhooks: [
        {
          name: 'a.example.com',
          sideEffects: 'None',
          admissionReviewVersions: ['v1'],
          clientConfig: { url: 'https://localhost/' },
          ...fields,
        },
      ],
    }).errors;
  t.same(webhook({ admissionReviewVersions: ['v9'] }), [
    'webhooks[0].admissionReviewVersions: Invalid value: ["v9"]: must include at least one of v1, v1beta1',
  ]);
  t.same(webhook({ admissionReviewVersions: ['v1', 'v9', 'v1'] }), [
    'webhooks[0].admissionReviewVersions[2]: Invalid value: "v1": duplicate version',
  ]);
  const rule = 'webhooks[0].rules[0]';
  t.same(webhook({ rules: [{}] }), [
    `${rule}.operations: Required value`,
    `${rule}.apiGroups: Required value`,
    `${rule}.apiVersions: Required value`,
    `${rule}.resources: Required value`,
  ]);
  const matched = { operations: ['CREATE'], apiGroups: [''], apiVersions: ['v1'], resources: ['pods', 'pods/*'] };
  t.same(webhook({ rules: [matched] }), []);
  t.same(webhook({ rules: [{ ...matched, operations: ['*', 'PATCH'], scope: 'Some' }] }), [
    `${rule}.operations: Invalid value: ["*","PATCH"]: if '*' is present, must not specify other operations`,
    `${rule}.operations[1]: Unsupported value: "PATCH": supported values: "*", "CONNECT", "CREATE", "DELETE", "UPDATE"`,
    `${rule}.scope: Unsupported value: "Some": supported values: "*", "Cluster", "Namespaced"`,
  ]);
  t.same(webhook({ rules: [{ ...matched, resources: ['pods/*', 'pods/log', '*', 'nodes'] }] }), [
    `${rule}.resources[1]: Invalid value: "pods/log": if 'pods/*' is present, must not specify pods/log`,
    `${rule}.resources: Invalid value: ["pods/*","pods/log","*","nodes"]: if '*' is present, must not specify other resources without subresources`,
  ]);
});

await t.test('names that are parts of a path, mirrors without a node', async (t) => {
  const csr = builtInResources.find(({ resource }) => resource === 'certificatesigningrequests');
  if (csr === undefined) throw new Error('no such resource');
  t.strictSame(nameProblems('Bad_Name', nameRuleOf(csr)), []);
  t.strictSame(nameProblems('a/b', nameRuleOf(csr)), ["may not contain '/'"]);
  const target = { maxReplicas: 1, scaleTargetRef: { apiVersion: 'apps/v1', kind: 'De/ploy', name: 'w/eb' } };
  t.same(create('HorizontalPodAutoscaler', { spec: target }).errors, [
    `spec.scaleTargetRef.kind: Invalid value: "De/ploy": may not contain '/'`,
    `spec.scaleTargetRef.name: Invalid value: "w/eb": may not contain '/'`,
  ]);
  const metadata = { annotations: { 'kubernetes.io/config.mirror': 'x' } };
  t.same(create('Pod', { metadata, ...pod() }).errors, [
    'metadata.annotations[kubernetes.io/config.mirror]: Invalid value: "x": must set spec.nodeName if mirror pod annotation is set',
  ]);
  t.same(create('Pod', { metadata, ...pod({ nodeName: 'n' }) }).errors, []);
});

await t.test('an object that lacks everything is refused or stored, never an error of ours', async (t) => {
  const shapes: readonly Json[] = [
    {},
    { spec: {} },
    { spec: { template: {} } },
    { spec: { template: { spec: {} }, jobTemplate: {} } },
    { spec: { jobTemplate: { spec: {} }, selector: {} }, status: {} },
  ];
  for (const resource of builtInResources) {
    const { strategy, table } = registrationFor(resource);
    t.doesNotThrow(() => {
      for (const shape of shapes) {
        const object = objectOf(resource.kind, shape);
        const old = objectOf(resource.kind, shape);
        strategy.applyDefaults?.(object);
        strategy.prepareForCreate?.(object, context);
        strategy.validate?.(object);
        strategy.prepareForUpdate?.(object, old, context);
        strategy.validateUpdate?.(object, old);
        strategy.prepareForStatusUpdate?.(object, old, context);
        strategy.warnings?.(object);
        strategy.gracePeriodSeconds?.(object, undefined);
        for (const valueOf of Object.values(strategy.selectableFields ?? {})) valueOf(old);
        table.cells(old);
      }
    }, `${resource.resource}.${resource.group}`);
  }
});

await t.test('webhooks: the path of a Service', (t) => {
  const errorsOf = (path: string): readonly string[] =>
    clientConfigErrors('clientConfig', { service: { name: 's', namespace: 'ns', path } }).map(({ detail }) => detail);
  for (const path of ['', '/', '/a', '/a/', '/v1.2/mutate-pods']) t.same(errorsOf(path), [], path);
  t.same(errorsOf('a'), ["must start with a '/'"]);
  t.same(errorsOf('//'), ['segment[0] may not be empty']);
  t.match(errorsOf('/a/B'), [/^segment\[1\]: /u]);
  t.end();
});

await t.test('devices are asked for by name, in whole numbers, once', async (t) => {
  const claim = (...requests: readonly Json[]): Json => ({ spec: { devices: { requests } } });
  const gpu = { deviceClassName: 'gpu.example.com' };
  const { object, errors } = create('ResourceClaim', claim({ name: 'a', exactly: gpu }));
  t.same(errors, []);
  t.same(spec(object), claim({ name: 'a', exactly: { ...gpu, allocationMode: 'ExactCount', count: 1 } })['spec']);
  checkErrors(t, [
    [
      'ResourceClaim',
      claim({ name: 'a', exactly: gpu }, { name: 'a', exactly: gpu }),
      ['spec.devices.requests[1].name: Duplicate value: "a"'],
    ],
    [
      'ResourceClaim',
      claim({ name: 'a' }),
      ['spec.devices.requests[0]: Required value: exactly one of `exactly` or `firstAvailable` is required'],
    ],
    [
      'ResourceSlice',
      { spec: { driver: 'd', pool: { name: 'p', resourceSliceCount: 1 }, devices: [] } },
      [
        'spec: Required value: exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required',
      ],
    ],
  ]);
});

await t.test('an autoscaler says what it looks at, and how fast it is', async (t) => {
  const scaler = (fields: Json): Json => ({
    spec: { maxReplicas: 2, scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'w' }, ...fields },
  });
  const { object } = create('HorizontalPodAutoscaler', scaler({ behavior: { scaleDown: {} } }));
  const percent = { type: 'Percent', value: 100, periodSeconds: 15 };
  t.same(spec(object)['behavior'], {
    scaleDown: { selectPolicy: 'Max', policies: [percent] },
    scaleUp: {
      stabilizationWindowSeconds: 0,
      selectPolicy: 'Max',
      policies: [{ type: 'Pods', value: 4, periodSeconds: 15 }, percent],
    },
  });
  checkErrors(t, [
    [
      'HorizontalPodAutoscaler',
      scaler({ metrics: [{ type: 'Pods' }] }),
      ['spec.metrics[0].pods: Required value: must populate information for the given metric source'],
    ],
    [
      'HorizontalPodAutoscaler',
      scaler({ scaleTargetRef: { kind: 'Deployment', name: 'w' } }),
      ['spec.scaleTargetRef.apiVersion: Invalid value: "": apiVersion must specify API group'],
    ],
    [
      'PodDisruptionBudget',
      { spec: { minAvailable: '150%' } },
      ['spec.minAvailable: Invalid value: "150%": must not be greater than 100%'],
    ],
    [
      'IPAddress',
      { metadata: { name: '2001:db8:0::1' }, spec: { parentRef: { resource: 'services', name: 's' } } },
      ['metadata.name: Invalid value: "2001:db8:0::1": must be in canonical form ("2001:db8::1")'],
    ],
    [
      'VolumeAttributesClass',
      { driverName: 'd' },
      ['parameters: Required value: must contain at least one key/value pair'],
    ],
  ]);
});

await t.test('conditions of certificate requests tell since when they are so', (t) => {
  const requestWith = (...conditions: object[]): UnstructuredObject => ({
    apiVersion: 'certificates.k8s.io/v1',
    kind: 'CertificateSigningRequest',
    metadata: { name: 'a' },
    status: { conditions },
  });
  const approved = { type: 'Approved', status: 'True' };
  const since = { lastTransitionTime: 'before', lastUpdateTime: 'before' };
  const object = requestWith({ ...approved, lastUpdateTime: 'given' }, { type: 'Failed', status: 'True' });
  csrStrategy.subresources?.['approval']?.prepareForUpdate(object, requestWith({ ...approved, ...since }), {
    now: 'now',
  });
  t.strictSame(object['status'], {
    conditions: [
      { ...approved, lastUpdateTime: 'given', lastTransitionTime: 'before' },
      { type: 'Failed', status: 'True', lastUpdateTime: 'now', lastTransitionTime: 'now' },
    ],
  });
  t.end();
});
