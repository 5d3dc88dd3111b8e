/** Valid objects of kinds without a sample in the request corpus, and of modes in which other rules apply. */
import type { Json } from '../differential/request.ts';

export interface Variant {
  readonly apiVersion: string;
  readonly kind: string;
  /** Without a title, the variant replaces the kind's sample. */
  readonly title?: string;
  readonly name?: string;
  readonly object: Json;
  readonly status?: Json;
  /** The paths to walk. Default: all. */
  readonly only?: readonly string[];
}

const containers = [{ name: 'c', image: 'i' }];
const pod = {
  automountServiceAccountToken: false,
  containers,
  volumes: [
    { name: 'unused', emptyDir: {} },
    { name: 'v', emptyDir: {} },
    { name: 'claim', persistentVolumeClaim: { claimName: 'c' } },
  ],
};
const template = { spec: { containers, restartPolicy: 'Never' } };
const ports = [{ port: 80 }];
const admission = 'admissionregistration.k8s.io/v1';
const matchConstraints = {
  resourceRules: [
    { apiGroups: ['none.example.com'], apiVersions: ['v1'], operations: ['CREATE'], resources: ['things'] },
  ],
};
const start = '2020-01-01T00:00:00Z';
const conditions = (...types: string[]): Json[] => types.map((type) => ({ type, status: 'True' }));
const device = { driver: 'd.example.com', pool: 'p', device: 'd' };
const claim = { spec: { devices: { requests: [{ name: 'x', exactly: { deviceClassName: 'c' } }] } } };
const access = { resourceAttributes: { verb: 'get', resource: 'pods' } };

const service = (title: string, spec: Json, only = ['spec']): Variant => ({
  apiVersion: 'v1',
  kind: 'Service',
  title,
  object: { spec },
  only,
});
const review = (apiVersion: string, kind: string, spec: Json): Variant => ({
  apiVersion,
  kind,
  object: { metadata: {}, spec },
  only: ['spec'],
});
const job = (title: string, spec: Json, status: Json, only: string[]): Variant => ({
  apiVersion: 'batch/v1',
  kind: 'Job',
  title,
  object: { spec: { template, ...spec } },
  status,
  only,
});

export const variants: readonly Variant[] = [
  { apiVersion: 'v1', kind: 'Pod', object: { spec: pod } },
  {
    apiVersion: 'v1',
    kind: 'Pod',
    title: 'with a claim',
    object: { spec: { containers, resourceClaims: [{ name: 'x', resourceClaimTemplateName: 't' }] } },
    only: ['spec.containers[0].resources.claims', 'status.resourceClaimStatuses'],
  },
  ...['linux', 'windows'].map((name) => ({
    apiVersion: 'v1',
    kind: 'Pod',
    title: name,
    object: { spec: { containers, os: { name } } },
    only: ['spec.securityContext', 'spec.containers[0].securityContext', 'spec.host', 'spec.shareProcessNamespace'],
  })),
  { apiVersion: 'v1', kind: 'Service', object: { spec: { selector: { app: 'web' }, ports } } },
  service('LoadBalancer', { type: 'LoadBalancer', externalTrafficPolicy: 'Local', ports }, ['spec', 'status']),
  service('NodePort', { type: 'NodePort', ports }),
  service('headless', { clusterIP: 'None' }),
  service('ExternalName', { type: 'ExternalName', externalName: 'example.com' }),
  job('Indexed', { completionMode: 'Indexed', completions: 3, backoffLimitPerIndex: 1 }, { startTime: start }, [
    'spec',
    'status',
  ]),
  job(
    'complete',
    {},
    { startTime: start, completionTime: start, conditions: conditions('Complete', 'SuccessCriteriaMet') },
    ['status'],
  ),
  job('failed', {}, { startTime: start, failed: 2, conditions: conditions('Failed', 'FailureTarget') }, ['status']),
  {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    title: 'bound',
    object: { spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } }, volumeName: 'v' } },
    status: { phase: 'Bound', capacity: { storage: '1Gi' } },
    only: ['spec'],
  },
  {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    title: 'IPv6',
    object: { addressType: 'IPv6', endpoints: [{ addresses: ['2001:db8::9'] }] },
    only: ['endpoints[0].addresses'],
  },
  {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'IPAddress',
    name: '192.0.2.9',
    object: { spec: { parentRef: { group: 'example.com', resource: 'things', name: 'a' } } },
  },
  { apiVersion: 'resource.k8s.io/v1', kind: 'ResourceClaim', object: claim },
  {
    apiVersion: 'resource.k8s.io/v1',
    kind: 'ResourceSlice',
    title: 'per device',
    object: {
      spec: {
        driver: 'd',
        pool: { name: 'p', resourceSliceCount: 1 },
        perDeviceNodeSelection: true,
        devices: [{ name: 'd', allNodes: true }],
      },
    },
    only: ['spec.devices[0].allNodes', 'spec.devices[0].node'],
  },
  {
    apiVersion: 'resource.k8s.io/v1',
    kind: 'ResourceClaim',
    title: 'allocated',
    object: claim,
    status: { allocation: { devices: { results: [{ request: 'x', ...device }] } }, devices: [device] },
    only: ['status'],
  },
  {
    apiVersion: 'flowcontrol.apiserver.k8s.io/v1',
    kind: 'FlowSchema',
    object: {
      spec: {
        priorityLevelConfiguration: { name: 'catch-all' },
        rules: [
          {
            subjects: [{ kind: 'User', user: { name: 'nobody' } }],
            resourceRules: [{ verbs: ['get'], apiGroups: [''], resources: ['pods'], namespaces: ['a'] }],
            nonResourceRules: [{ verbs: ['get'], nonResourceURLs: ['/a'] }],
          },
        ],
      },
    },
  },
  {
    apiVersion: 'apiregistration.k8s.io/v1',
    kind: 'APIService',
    name: 'v1.walk.example.com',
    object: { spec: { group: 'walk.example.com', version: 'v1', groupPriorityMinimum: 10, versionPriority: 10 } },
  },
  {
    apiVersion: admission,
    kind: 'ValidatingAdmissionPolicy',
    object: { spec: { matchConstraints, validations: [{ expression: 'true' }] } },
  },
  {
    apiVersion: admission,
    kind: 'MutatingAdmissionPolicy',
    object: {
      spec: {
        matchConstraints,
        reinvocationPolicy: 'Never',
        mutations: [{ patchType: 'ApplyConfiguration', applyConfiguration: { expression: 'Object{}' } }],
      },
    },
  },
  { apiVersion: admission, kind: 'MutatingAdmissionPolicyBinding', object: { spec: { policyName: 'none' } } },
  review('authorization.k8s.io/v1', 'SubjectAccessReview', { user: 'joe', ...access }),
  review('authorization.k8s.io/v1', 'LocalSubjectAccessReview', {
    user: 'joe',
    resourceAttributes: { verb: 'get', namespace: 'localsubjectaccessreview' },
  }),
  review('authorization.k8s.io/v1', 'SelfSubjectAccessReview', access),
  review('authentication.k8s.io/v1', 'TokenReview', { token: 'joe' }),
  {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    name: 'walks.example.com',
    object: {
      spec: {
        group: 'example.com',
        scope: 'Namespaced',
        names: { plural: 'walks', kind: 'Walk' },
        versions: [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } }],
      },
    },
    only: ['spec'],
  },
];
