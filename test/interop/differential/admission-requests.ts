/** Webhooks and policies on subresources and on equivalent versions, and the requests that they may match. */
import type { CorpusRequest, Json } from './request.ts';

const registration = 'admissionregistration.k8s.io/v1';
const deployments = '/apis/apps/v1/namespaces/admission/deployments';
const core = '/api/v1/namespaces/admission';
const widgets = '/apis/example.com/v1/namespaces/admission/widgets';
const merge = { method: 'PATCH', type: 'application/merge-patch+json' } as const;

/** The patches that the mutating webhooks return. */
export const patchesByPath: Readonly<Record<string, readonly Json[]>> = {
  '/mutate/scale': [{ op: 'add', path: '/spec/replicas', value: 7 }],
  '/mutate/autoscaler': [{ op: 'add', path: '/spec/targetCPUUtilizationPercentage', value: 33 }],
  '/mutate/review': [{ op: 'add', path: '/spec/user', value: 'mutated' }],
  '/mutate/event': [{ op: 'add', path: '/note', value: 'mutated' }],
};

function ruleFor(group: string, version: string, ...resources: string[]): Json {
  return { apiGroups: [group], apiVersions: [version], resources, operations: ['CREATE', 'UPDATE'] };
}

function create(path: string, apiVersion: string, kind: string, name: string, fields: Json = {}): CorpusRequest {
  const body = { apiVersion, kind, metadata: { name }, ...fields };
  return { name: `create ${kind} ${name} in ${apiVersion}`, method: 'POST', path, body };
}

function register(resource: string, kind: string, name: string, fields: Json): CorpusRequest {
  return create(`/apis/${registration}/${resource}`, registration, kind, name, fields);
}

/** A policy that warns with the value of `message` on every request that it matches. */
function warningPolicy(name: string, matchConstraints: Json, message: string): CorpusRequest[] {
  return [
    register('validatingadmissionpolicies', 'ValidatingAdmissionPolicy', name, {
      spec: { matchConstraints, validations: [{ expression: 'false', messageExpression: message }] },
    }),
    register('validatingadmissionpolicybindings', 'ValidatingAdmissionPolicyBinding', name, {
      spec: { policyName: name, validationActions: ['Warn'] },
    }),
  ];
}

const podSpec = { containers: [{ name: 'c', image: 'busybox' }] };
const labels = { app: 'web' };

const widgetVersion = (name: string, served: boolean): Json => ({
  name,
  served,
  storage: name === 'v1',
  schema: { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } },
  subresources: { scale: { specReplicasPath: '.spec.replicas', statusReplicasPath: '.status.replicas' } },
});

const objects: readonly CorpusRequest[] = [
  create('/api/v1/namespaces', 'v1', 'Namespace', 'admission'),
  create(`${core}/serviceaccounts`, 'v1', 'ServiceAccount', 'default'),
  create(deployments, 'apps/v1', 'Deployment', 'web', {
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: podSpec } },
  }),
  create(
    '/apis/apiextensions.k8s.io/v1/customresourcedefinitions',
    'apiextensions.k8s.io/v1',
    'CustomResourceDefinition',
    'widgets.example.com',
    {
      spec: {
        group: 'example.com',
        scope: 'Namespaced',
        names: { plural: 'widgets', kind: 'Widget' },
        versions: [widgetVersion('v1', true), widgetVersion('v2', true), widgetVersion('v3', false)],
      },
    },
  ),
  { name: 'wait for widgets', method: 'GET', path: widgets, until: ({ status }) => status === 200 },
];

/** The server's memory must have `webhook.origin` and `webhook.caBundle`. */
export function admissionSetup(): readonly CorpusRequest[] {
  const webhooks = (...list: readonly (readonly [path: string, rule: Json, matchPolicy?: string])[]): Json => ({
    webhooks: list.map(([path, rule, matchPolicy], i) => ({
      name: `hook-${i}.example.com`,
      clientConfig: { url: `{{webhook.origin}}${path}`, caBundle: '{{webhook.caBundle}}' },
      rules: [rule],
      matchPolicy,
      sideEffects: 'None',
      admissionReviewVersions: ['v1'],
    })),
  });
  const ordered = { ...ruleFor('', 'v1', 'secrets', 'services', 'pods', 'namespaces'), operations: ['*'] };
  const mutating = webhooks(
    ['/mutate/scale', ruleFor('apps', 'v1', 'deployments/scale')],
    ['/mutate/autoscaler', ruleFor('autoscaling', 'v1', 'horizontalpodautoscalers')],
    ['/mutate/review', ruleFor('authorization.k8s.io', 'v1', 'subjectaccessreviews')],
    ['/mutate/event', ruleFor('events.k8s.io', 'v1', 'events')],
    ['/order/mutating', ordered],
  );
  const validating = webhooks(
    ['/scale', ruleFor('*', '*', '*/scale')],
    ['//parent//with/slashes/', ruleFor('apps', 'v1', 'deployments')],
    ['/pods', ruleFor('', 'v1', 'pods/*')],
    ['/autoscaler/v2', ruleFor('autoscaling', 'v2', 'horizontalpodautoscalers/*')],
    ['/autoscaler/v1/exact', ruleFor('autoscaling', 'v1', 'horizontalpodautoscalers'), 'Exact'],
    ['/autoscaler/v2/exact', ruleFor('autoscaling', 'v2', 'horizontalpodautoscalers'), 'Exact'],
    ['/event', ruleFor('', 'v1', 'events')],
    ['/event/exact', ruleFor('', 'v1', 'events'), 'Exact'],
    ...['authentication', 'authorization'].map((name) => [`/${name}`, ruleFor(`${name}.k8s.io`, 'v1', '*')] as const),
    ['/moved', ruleFor('', 'v1', 'configmaps')],
    ['/widget/v2', ruleFor('example.com', 'v2', 'widgets/*')],
    ['/widget/unserved', ruleFor('example.com', 'v3', 'widgets')],
    ['/order/validating', ordered],
  );
  const autoscalers = (version: string): Json[] => [ruleFor('autoscaling', version, 'horizontalpodautoscalers')];
  return [
    ...objects,
    register('mutatingwebhookconfigurations', 'MutatingWebhookConfiguration', 'a', mutating),
    register('validatingwebhookconfigurations', 'ValidatingWebhookConfiguration', 'a', validating),
    ...warningPolicy('autoscaler', { resourceRules: autoscalers('v1') }, "'version ' + object.apiVersion"),
    ...warningPolicy('excluded', { resourceRules: autoscalers('*'), excludeResourceRules: autoscalers('v1') }, "'no'"),
    ...warningPolicy('reviews', { resourceRules: [ruleFor('authorization.k8s.io', 'v1', '*')] }, "'no'"),
    ...warningPolicy(
      'scale',
      { resourceRules: [ruleFor('apps', 'v1', 'deployments/scale')] },
      "'replicas ' + string(object.spec.replicas)",
    ),
    {
      name: 'wait for the last policy',
      ...merge,
      path: `${deployments}/web/scale?dryRun=All`,
      body: { spec: { replicas: 2 } },
      until: ({ headers }) => headers['warning'] !== undefined,
    },
  ];
}

const scale = { apiVersion: 'autoscaling/v1', kind: 'Scale', metadata: { name: 'web' }, spec: { replicas: 2 } };
const dryRun = `${deployments}/web/scale?dryRun=All`;
const autoscalerSpec = { maxReplicas: 3, scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' } };
const involved = { kind: 'Pod', namespace: 'admission', name: 'a' };

const resourceAttributes = { namespace: 'admission', verb: 'get', resource: 'pods' };

function review(group: string, kind: string, spec?: Json): CorpusRequest {
  const apiVersion = `${group}.k8s.io/v1`;
  const scope = kind.startsWith('Local') ? '/namespaces/admission' : '';
  return create(`/apis/${apiVersion}${scope}/${kind.toLowerCase()}s`, apiVersion, kind, '', { spec });
}

const secrets = `${core}/secrets`;
const withMetadata = (request: CorpusRequest, name: string, metadata: Json): CorpusRequest => ({
  ...request,
  name,
  body: { ...(request.body as Json), metadata },
});
const secret = create(secrets, 'v1', 'Secret', 'order');
const otherUid = '00000000-0000-0000-0000-000000000000';
const remove = (name: string, path: string, body?: Json): CorpusRequest => ({ name, method: 'DELETE', path, body });

/** Requests with two faults, which show the order of admission, validation and preconditions. */
const orderRequests: readonly CorpusRequest[] = [
  secret,
  ...['mutating', 'validating', 'none'].flatMap((deny) =>
    Object.entries({
      'a resourceVersion': { resourceVersion: '1' },
      'another UID': { uid: otherUid },
      'an invalid annotation': { annotations: { '/': '' } },
    }).flatMap(([fault, fields]): CorpusRequest[] => {
      const metadata = { name: 'order', labels: { deny }, ...fields };
      const name = `with ${fault}, denied by ${deny}`;
      const path = `${secrets}/order`;
      return [
        withMetadata(secret, `create ${name}`, metadata),
        withMetadata({ ...secret, method: 'PUT', path }, `update ${name}`, metadata),
        { name: `patch ${name}`, ...merge, path, body: { metadata } },
      ];
    }),
  ),
  ...['0', 'x'].map((resourceVersion) =>
    withMetadata(secret, `create with the resourceVersion ${resourceVersion}`, {
      name: `version-${resourceVersion}`,
      resourceVersion,
    }),
  ),
  withMetadata(secret, 'create with a generated name', { generateName: 'generated-' }),
  withMetadata(secret, 'create with fields of the server', {
    name: 'restored',
    uid: otherUid,
    creationTimestamp: '2020-01-01T00:00:00Z',
    deletionTimestamp: '2020-01-01T00:00:00Z',
    deletionGracePeriodSeconds: 1,
  }),
  remove('delete with a failed precondition', `${secrets}/order`, { preconditions: { uid: otherUid } }),
  remove('delete a missing object', `${secrets}/none`),
  create(`${core}/services`, 'v1', 'Service', 'order', { spec: { ports: [{ port: 80 }] } }),
  { name: 'patch in a node port', ...merge, path: `${core}/services/order`, body: { spec: { type: 'NodePort' } } },
  // A denied write releases what it has allocated.
  ...['validating', 'none'].flatMap((deny) => [
    withMetadata(
      create(`${core}/services`, 'v1', 'Service', '', { spec: { clusterIP: '10.0.0.7', ports: [{ port: 80 }] } }),
      `create with a chosen address, denied by ${deny}`,
      { name: 'chosen', labels: { deny } },
    ),
    {
      name: `patch in a chosen node port, denied by ${deny}`,
      ...merge,
      path: `${core}/services/order`,
      body: { metadata: { labels: { deny } }, spec: { ports: [{ port: 80, nodePort: 30_007 }] } },
    },
  ]),
  create(`${core}/pods`, 'v1', 'Pod', 'order', { spec: { ...podSpec, nodeName: 'node' } }),
  remove('delete a pod', `${core}/pods/order`),
  remove('delete the pod again', `${core}/pods/order`),
  remove('delete the pod again, in the foreground', `${core}/pods/order?propagationPolicy=Foreground`),
  remove('delete the pod sooner', `${core}/pods/order?gracePeriodSeconds=5`),
  create('/api/v1/namespaces', 'v1', 'Namespace', 'order'),
  remove('delete a namespace', '/api/v1/namespaces/order'),
  remove('delete the namespace again', '/api/v1/namespaces/order'),
];

export const admissionRequests: readonly CorpusRequest[] = [
  { name: 'update a scale', method: 'PUT', path: dryRun, body: scale },
  {
    name: 'apply a scale',
    method: 'PATCH',
    type: 'application/apply-patch+yaml',
    path: `${dryRun}&fieldManager=a&force=true`,
    body: scale,
  },
  { name: 'patch a scale', ...merge, path: `${deployments}/web/scale`, body: { spec: { replicas: 2 } } },
  { name: 'patch the scaled object', ...merge, path: `${deployments}/web`, body: { spec: { replicas: 3 } } },
  ...['v1', 'v2'].flatMap((version) => {
    const path = `/apis/autoscaling/${version}/namespaces/admission/horizontalpodautoscalers`;
    return [
      create(path, `autoscaling/${version}`, 'HorizontalPodAutoscaler', version, { spec: autoscalerSpec }),
      {
        name: `patch the status of an autoscaler in ${version}`,
        ...merge,
        path: `${path}/${version}/status`,
        body: { status: { desiredReplicas: 2 } },
      },
    ];
  }),
  create(`${core}/events`, 'v1', 'Event', 'a', { involvedObject: involved, message: 'sent' }),
  create('/apis/events.k8s.io/v1/namespaces/admission/events', 'events.k8s.io/v1', 'Event', 'b', {
    regarding: involved,
    note: 'sent',
    eventTime: '2020-01-01T00:00:00.000000Z',
    reportingController: 'example.com/a',
    reportingInstance: 'a',
    action: 'Test',
    reason: 'Tested',
    type: 'Normal',
  }),
  create(widgets, 'example.com/v1', 'Widget', 'a', { spec: { replicas: 1 } }),
  { name: 'patch a custom scale', ...merge, path: `${widgets}/a/scale`, body: { spec: { replicas: 2 } } },
  review('authentication', 'TokenReview', { token: 'ann' }),
  review('authentication', 'SelfSubjectReview'),
  review('authorization', 'SubjectAccessReview', { user: 'ann', resourceAttributes }),
  review('authorization', 'LocalSubjectAccessReview', { user: 'ann', resourceAttributes }),
  review('authorization', 'SelfSubjectAccessReview', { resourceAttributes }),
  review('authorization', 'SelfSubjectRulesReview', { namespace: 'admission' }),
  create(`${core}/configmaps`, 'v1', 'ConfigMap', 'redirected'),
  create(`${core}/pods`, 'v1', 'Pod', 'a', { spec: podSpec }),
  create(`${core}/pods/a/binding`, 'v1', 'Binding', 'a', { target: { name: 'node' } }),
  create(`${core}/pods/a/eviction`, 'policy/v1', 'Eviction', 'a'),
  ...orderRequests,
];
