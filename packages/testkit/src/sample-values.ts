/** Numbered values for the fields of built-in kinds: small ones that validation accepts, or ones that it rejects. */
import { schemaOf, type FieldSchema } from '@naru/api';

interface Sample {
  /** Values with different numbers differ, if the field has enough values. */
  readonly i: number;
  readonly isValid: boolean;
}

const address = (i: number): string => `10.${100 + (i >> 16)}.${(i >> 8) & 255}.${i & 255}`;
const rule = { apiGroups: ['g'], apiVersions: ['v1'], operations: ['CREATE'] };

const stringsByName: readonly (readonly [RegExp, (i: number) => string])[] = [
  [/^(?:ip|addresses|nameservers)$|IPs?$/u, address],
  [/^(?:except|loadBalancerSourceRanges)$|cidrs?$/iu, (i) => `${address(i)}/32`],
  [/^finalizers$/u, (i) => `example.com/n${i}`],
  [/^(?:mountPath|devicePath|nonResourceURLs)$/u, (i) => `/n${i}`],
  [/^accessModes$/u, () => 'ReadWriteOnce'],
  [/^apiVersion$/u, () => 'v1'],
  [/^effect$/u, () => 'NoSchedule'],
  [/^fieldPath$/u, () => 'metadata.name'],
  [/^operator$/u, () => 'Exists'],
  [/^status$/u, () => 'True'],
  [/^(?:expression|rule)$/u, (i) => `${i} >= 0`],
];

const webhook = (i: number): object => ({
  name: `n${i}.example.com`,
  clientConfig: { url: 'https://127.0.0.1:1' },
  admissionReviewVersions: ['v1'],
  sideEffects: 'None',
});
const requirement = (): object => ({ operator: 'NotIn', values: ['x'] });

/** What a valid value needs besides its required fields and its name. */
const fieldsByModel: Readonly<Record<string, (i: number) => object>> = {
  RbacV1Subject: () => ({ kind: 'User' }),
  V1Container: () => ({ image: 'i' }),
  V1ContainerPort: (i) => ({ hostPort: i + 1 }),
  V1CustomResourceColumnDefinition: () => ({ type: 'string', jsonPath: '.a' }),
  V1CustomResourceDefinitionVersion: (i) => ({ storage: i === 0, schema: { openAPIV3Schema: { type: 'object' } } }),
  V1DownwardAPIVolumeFile: () => ({ fieldRef: { fieldPath: 'metadata.name' } }),
  V1EndpointSubset: (i) => ({ addresses: [{ ip: address(i) }], ports: [{ port: i + 1 }] }),
  V1EnvFromSource: (i) => ({ configMapRef: { name: `n${i}` } }),
  V1HTTPIngressPath: (i) => ({ path: `/n${i}`, pathType: 'Prefix' }),
  V1IngressBackend: () => ({ service: { name: 's', port: { number: 80 } } }),
  V1IPBlock: () => ({ cidr: '10.0.0.0/8' }),
  V1JSONSchemaProps: () => ({ type: 'string' }),
  V1LabelSelectorRequirement: requirement,
  V1LimitRangeItem: (i) => ({ type: `example.com/n${i}` }),
  V1ManagedFieldsEntry: (i) => ({
    manager: `n${i}`,
    operation: i % 2 === 0 ? 'Apply' : 'Update',
    apiVersion: 'v1',
    fieldsType: 'FieldsV1',
    fieldsV1: { 'f:metadata': { 'f:labels': { [`f:n${i}`]: {} } } },
  }),
  V1MutatingWebhook: webhook,
  V1NamedRuleWithOperations: (i) => ({ ...rule, resources: [`n${i}`] }),
  V1NetworkPolicyPeer: () => ({ ipBlock: { cidr: '10.0.0.0/8' } }),
  V1NodeSelectorRequirement: requirement,
  V1PersistentVolumeClaim: (i) => ({
    metadata: { name: `n${i}` },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1' } } },
  }),
  V1PodAffinityTerm: (i) => ({ labelSelector: { matchLabels: { app: `n${i}` } } }),
  V1PodResourceClaim: (i) => ({ resourceClaimName: `n${i}` }),
  V1PolicyRule: (i) => ({ apiGroups: [''], resources: [`n${i}`] }),
  V1RuleWithOperations: (i) => ({ ...rule, resources: [`n${i}`] }),
  V1SecretVolumeSource: () => ({ secretName: 's' }),
  V1Toleration: (i) => ({ key: `n${i}`, operator: 'Exists' }),
  V1TopologySpreadConstraint: (i) => ({
    whenUnsatisfiable: i % 2 === 0 ? 'ScheduleAnyway' : 'DoNotSchedule',
    labelSelector: {},
  }),
  V1ValidatingWebhook: webhook,
  V1VolumeMount: () => ({ name: 'n0' }),
  V2MetricSpec: (i) => ({
    type: 'Pods',
    pods: { metric: { name: `n${i}` }, target: { type: 'AverageValue', averageValue: '1' } },
  }),
};

export function sampleKey(map: FieldSchema, { i, isValid }: Sample): string {
  if (!isValid) return `!${i}`;
  return 'items' in map && map.items.type === 'Quantity' ? `example.com/n${i}` : `n${i}`;
}

export function sampleValue(name: string, field: FieldSchema, sample: Sample): unknown {
  const { i, isValid } = sample;
  switch (field.type) {
    case 'string':
      if (!isValid) return `!${i}`;
      return (
        stringsByName.find(([pattern]) => pattern.test(name))?.[1](i) ??
        (field.enum ?? field.knownValues)?.[0] ??
        `n${i}`
      );
    case 'integer':
    case 'number':
    case 'IntOrString':
      if (!isValid) return -1 - i;
      return name === 'weight' ? 1 : i + 1;
    case 'boolean':
      return !isValid;
    case 'Quantity':
      return isValid ? '1' : '-1';
    case 'bytes':
      return 'YQ==';
    case 'Time':
    case 'MicroTime':
      return '2026-01-01T00:00:00.000000Z';
    case 'any':
      return { i };
    case 'array':
      return [sampleValue(name, field.items, sample)];
    case 'map':
      return {};
    case 'ref':
      return sampleObject(field.ref, sample);
    default:
      return field satisfies never;
  }
}

/** An invalid object also has all its booleans set, because some may be true for only one item of a list. */
function sampleObject(model: string, sample: Sample): object {
  const fields = Object.entries(schemaOf(model)?.fields ?? {})
    .filter(
      ([name, { required, type }]) => required === true || name === 'name' || (!sample.isValid && type === 'boolean'),
    )
    .map(([name, field]) => [name, sampleValue(name, field, sample)] as const);
  return { ...Object.fromEntries(fields), ...(sample.isValid ? fieldsByModel[model]?.(sample.i) : {}) };
}
