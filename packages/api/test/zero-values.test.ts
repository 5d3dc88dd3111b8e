import t from '@naru/testkit/tap';
import { normalizeZeroValues } from '../src/index.ts';

function normalized(model: string, value: object): object {
  const copy = structuredClone(value);
  normalizeZeroValues(model, copy);
  return copy;
}

await t.test('each kind of Go field has one form of its zero value', (t) => {
  const table: readonly (readonly [why: string, model: string, given: object, wanted: object])[] = [
    ['omitempty', 'V1EnvVar', { name: 'A', value: '' }, { name: 'A' }],
    ['omitempty', 'V1PodSpec', { hostNetwork: false, nodeName: '' }, {}],
    ['omitempty', 'V1Probe', { initialDelaySeconds: 0 }, {}],
    [
      'pointers',
      'V1PodSpec',
      { automountServiceAccountToken: false, priority: 0, securityContext: {} },
      { automountServiceAccountToken: false, priority: 0, securityContext: {} },
    ],
    [
      'a pointer to a string',
      'V1PersistentVolumeClaimSpec',
      { storageClassName: '' },
      { storageClassName: '', resources: {} },
    ],
    ['always serialized', 'V1ServicePort', {}, { port: 0, targetPort: 0 }],
    ['always serialized', 'V1ResourceFieldSelector', {}, { resource: '', divisor: '0' }],
    [
      'nested structs',
      'V1ReplicaSet',
      {},
      { metadata: {}, spec: { template: { metadata: {}, spec: {} } }, status: { replicas: 0 } },
    ],
    ['empty required lists', 'V1CSINodeSpec', { drivers: [] }, {}],
    ['zero times', 'V1ContainerStateRunning', { startedAt: '0001-01-01T00:00:00Z' }, {}],
    ['empty bytes', 'AdmissionregistrationV1WebhookClientConfig', { caBundle: '' }, {}],
    ['items of lists and maps', 'V1PodSpec', { nodeSelector: { a: '' } }, { nodeSelector: { a: '' } }],
    ['raw JSON', 'V1ControllerRevision', { data: { a: '' } }, { data: { a: '' }, metadata: {}, revision: 0 }],
    [
      'nested schemas',
      'V1JSONSchemaProps',
      { items: { nullable: false, default: false }, additionalProperties: false },
      { items: { default: false }, additionalProperties: false },
    ],
    [
      'a reset of managedFields',
      'V1PodTemplate',
      { metadata: { managedFields: [] }, template: { metadata: { managedFields: [] } } },
      { metadata: { managedFields: [] }, template: { metadata: {}, spec: {} } },
    ],
    ['unknown fields and wrong types', 'V1PodSpec', { other: '', containers: 'x' }, { other: '', containers: 'x' }],
  ];
  for (const [why, model, given, wanted] of table) t.strictSame(normalized(model, given), wanted, `${why}: ${model}`);
  t.end();
});
