/** The RBAC objects that every cluster starts with: upstream's plugin/pkg/auth/authorizer/rbac/bootstrappolicy as data. */
import { LOAD_BALANCER_LEASE, signerNames, wellKnownAnnotations, type KubeObject, type Model } from '@naru/api';
import type { PolicyRule } from './rbac-rules.ts';

const group = 'rbac.authorization.k8s.io';
const apiVersion = `${group}/v1`;
const bootstrapMeta = {
  labels: { 'kubernetes.io/bootstrapping': 'rbac-defaults' },
  annotations: { [wellKnownAnnotations.rbacAutoUpdate]: 'true' },
} as const;

const read = ['get', 'list', 'watch'];
const write = ['create', 'delete', 'deletecollection', 'patch', 'update'];
const readWrite = ['create', 'delete', 'deletecollection', 'get', 'list', 'patch', 'update', 'watch'];

/** Splits a space-separated list. `rule` maps the word `core` to the API group ''. */
const words = (text: string | readonly string[]): string[] => (typeof text === 'string' ? text.split(' ') : [...text]);

function rule(verbs: string | readonly string[], groups: string, resources: string, names?: string): PolicyRule {
  return {
    verbs: words(verbs),
    apiGroups: words(groups).map((each) => (each === 'core' ? '' : each)),
    resources: words(resources),
    ...(names === undefined ? {} : { resourceNames: words(names) }),
  };
}

const urls = (verbs: string, paths: string): PolicyRule => ({ verbs: words(verbs), nonResourceURLs: words(paths) });

const eventsRule = rule('create patch update', 'core events.k8s.io', 'events');
const leaderElection = (name: string): readonly PolicyRule[] => [
  rule('create', 'coordination.k8s.io', 'leases'),
  rule('get update', 'coordination.k8s.io', 'leases', name),
];

const aggregateToAdmin: readonly PolicyRule[] = [
  rule('create', 'authorization.k8s.io', 'localsubjectaccessreviews'),
  rule(readWrite, group, 'roles rolebindings'),
];

const aggregateToEdit: readonly PolicyRule[] = [
  rule(read, 'core', 'pods/attach pods/proxy pods/exec pods/portforward secrets services/proxy'),
  rule('impersonate', 'core', 'serviceaccounts'),
  rule(write, 'core', 'pods pods/attach pods/proxy pods/exec pods/portforward'),
  rule('create', 'core', 'pods/eviction'),
  rule(
    write,
    'core',
    'replicationcontrollers replicationcontrollers/scale serviceaccounts services services/proxy persistentvolumeclaims configmaps secrets events',
  ),
  rule('create', 'core', 'serviceaccounts/token'),
  rule(write, 'events.k8s.io', 'events'),
  rule(
    write,
    'apps',
    'statefulsets statefulsets/scale daemonsets deployments deployments/scale deployments/rollback replicasets replicasets/scale',
  ),
  rule(write, 'autoscaling', 'horizontalpodautoscalers'),
  rule(write, 'batch', 'jobs cronjobs'),
  rule(
    write,
    'extensions',
    'daemonsets deployments deployments/scale deployments/rollback ingresses replicasets replicasets/scale replicationcontrollers/scale networkpolicies',
  ),
  rule(write, 'policy', 'poddisruptionbudgets'),
  rule(write, 'networking.k8s.io', 'networkpolicies ingresses'),
  rule(readWrite, 'coordination.k8s.io', 'leases'),
  rule(write, 'resource.k8s.io', 'resourceclaims resourceclaimtemplates'),
];

const aggregateToView: readonly PolicyRule[] = [
  rule(
    read,
    'core',
    'pods replicationcontrollers replicationcontrollers/scale serviceaccounts services services/status endpoints persistentvolumeclaims persistentvolumeclaims/status configmaps',
  ),
  rule(
    read,
    'core',
    'limitranges resourcequotas bindings events pods/status resourcequotas/status namespaces/status replicationcontrollers/status pods/log',
  ),
  rule(read, 'core', 'namespaces'),
  rule(read, 'events.k8s.io', 'events'),
  rule(read, 'discovery.k8s.io', 'endpointslices'),
  rule(
    read,
    'apps',
    'controllerrevisions statefulsets statefulsets/status statefulsets/scale daemonsets daemonsets/status deployments deployments/status deployments/scale replicasets replicasets/status replicasets/scale',
  ),
  rule(read, 'autoscaling', 'horizontalpodautoscalers horizontalpodautoscalers/status'),
  rule(read, 'batch', 'jobs cronjobs cronjobs/status jobs/status'),
  rule(
    read,
    'extensions',
    'daemonsets daemonsets/status deployments deployments/scale deployments/status ingresses ingresses/status replicasets replicasets/scale replicasets/status replicationcontrollers/scale networkpolicies',
  ),
  rule(read, 'policy', 'poddisruptionbudgets poddisruptionbudgets/status'),
  rule(read, 'networking.k8s.io', 'networkpolicies ingresses ingresses/status'),
  rule(read, 'resource.k8s.io', 'resourceclaims resourceclaims/status resourceclaimtemplates'),
];

/** Rules of the system:node ClusterRole. It is bound to no subject; the node authorizer uses the rules as its fallback. */
export const nodeRules: readonly PolicyRule[] = [
  rule('create', 'authentication.k8s.io', 'tokenreviews'),
  rule('create', 'authorization.k8s.io', 'localsubjectaccessreviews subjectaccessreviews'),
  rule(read, 'core', 'services'),
  rule('create get list watch', 'core', 'nodes'),
  rule('patch update', 'core', 'nodes/status'),
  rule('patch update', 'core', 'nodes'),
  eventsRule,
  rule(read, 'core', 'pods'),
  rule('create delete', 'core', 'pods'),
  rule('patch update', 'core', 'pods/status'),
  rule('create', 'core', 'pods/eviction'),
  rule(read, 'core', 'configmaps secrets'),
  rule('get', 'core', 'persistentvolumeclaims persistentvolumes'),
  rule('get', 'core', 'endpoints'),
  rule('create get list watch', 'certificates.k8s.io', 'certificatesigningrequests'),
  rule('create delete get patch update', 'coordination.k8s.io', 'leases'),
  rule('get', 'storage.k8s.io', 'volumeattachments'),
  rule('create', 'core', 'serviceaccounts/token'),
  rule('get patch update', 'core', 'persistentvolumeclaims/status'),
  rule(read, 'storage.k8s.io', 'csidrivers'),
  rule('create delete get patch update', 'storage.k8s.io', 'csinodes'),
  rule(read, 'node.k8s.io', 'runtimeclasses'),
  rule('get', 'resource.k8s.io', 'resourceclaims'),
  rule('deletecollection', 'resource.k8s.io', 'resourceslices'),
  rule(read, 'certificates.k8s.io', 'clustertrustbundles'),
  rule('create get list watch', 'certificates.k8s.io', 'podcertificaterequests'),
  rule('get', 'core', 'serviceaccounts'),
];

const schedulerRules: readonly PolicyRule[] = [
  eventsRule,
  ...leaderElection('kube-scheduler'),
  rule('list watch', 'coordination.k8s.io', 'leases', 'kube-scheduler'),
  rule(readWrite, 'coordination.k8s.io', 'leasecandidates'),
  rule('update', 'core', 'pods/finalizers'),
  rule(read, 'core', 'nodes'),
  rule('delete get list watch', 'core', 'pods'),
  rule('create', 'core', 'bindings pods/binding'),
  rule('patch update', 'core', 'pods/status'),
  rule(read, 'core', 'replicationcontrollers services'),
  rule(read, 'apps extensions', 'replicasets'),
  rule(read, 'apps', 'statefulsets'),
  rule(read, 'policy', 'poddisruptionbudgets'),
  rule(read, 'core', 'persistentvolumeclaims persistentvolumes'),
  rule('create', 'authentication.k8s.io', 'tokenreviews'),
  rule('create', 'authorization.k8s.io', 'subjectaccessreviews'),
  rule(read, 'storage.k8s.io', 'csinodes'),
  rule(read, 'core', 'namespaces'),
  rule(read, 'storage.k8s.io', 'csidrivers csistoragecapacities volumeattachments'),
  rule('get list watch', 'resource.k8s.io', 'deviceclasses devicetaintrules resourceslices'),
  rule('create delete get list watch patch update', 'resource.k8s.io', 'resourceclaims'),
  rule('get list patch update watch', 'resource.k8s.io', 'resourceclaims/status'),
  rule('patch update', 'resource.k8s.io', 'resourceclaims/binding'),
];

const controllerManagerRules: readonly PolicyRule[] = [
  eventsRule,
  ...leaderElection('kube-controller-manager'),
  rule('create', 'core', 'secrets serviceaccounts'),
  rule('delete', 'core', 'secrets'),
  rule('get', 'core', 'configmaps namespaces secrets serviceaccounts'),
  rule('update', 'core', 'secrets serviceaccounts'),
  rule('create', 'authentication.k8s.io', 'tokenreviews'),
  rule('create', 'authorization.k8s.io', 'subjectaccessreviews'),
  rule('list watch', '*', '*'),
  rule('create', 'core', 'serviceaccounts/token'),
];

/**
 * A bootstrap ClusterRole. For an aggregated role, `aggregates` holds the suffixes of the `aggregate-to-` labels that it selects.
 */
interface RoleDefinition {
  readonly rules: readonly PolicyRule[];
  readonly labels?: Readonly<Record<string, string>>;
  readonly aggregates?: readonly string[];
}

const aggregateLabel = (name: string): string => `rbac.authorization.k8s.io/aggregate-to-${name}`;

const clusterRoles: Readonly<Record<string, RoleDefinition>> = {
  'cluster-admin': { rules: [rule('*', '*', '*'), urls('*', '*')] },
  admin: { rules: [...aggregateToAdmin, ...aggregateToEdit, ...aggregateToView], aggregates: ['admin'] },
  edit: {
    rules: [...aggregateToEdit, ...aggregateToView],
    aggregates: ['edit'],
    labels: { [aggregateLabel('admin')]: 'true' },
  },
  view: { rules: aggregateToView, aggregates: ['view'], labels: { [aggregateLabel('edit')]: 'true' } },
  'system:aggregate-to-admin': { rules: aggregateToAdmin, labels: { [aggregateLabel('admin')]: 'true' } },
  'system:aggregate-to-edit': { rules: aggregateToEdit, labels: { [aggregateLabel('edit')]: 'true' } },
  'system:aggregate-to-view': { rules: aggregateToView, labels: { [aggregateLabel('view')]: 'true' } },
  'system:discovery': {
    rules: [urls('get', '/api /api/* /apis /apis/* /healthz /livez /openapi /openapi/* /readyz /version /version/')],
  },
  'system:monitoring': {
    rules: [
      urls('get', '/flagz /healthz /healthz/* /livez /livez/* /metrics /metrics/slis /readyz /readyz/* /statusz'),
      rule('get', 'core', 'nodes/metrics'),
    ],
  },
  'system:basic-user': {
    rules: [
      rule('create', 'authorization.k8s.io', 'selfsubjectaccessreviews selfsubjectrulesreviews'),
      rule('create', 'authentication.k8s.io', 'selfsubjectreviews'),
    ],
  },
  'system:public-info-viewer': { rules: [urls('get', '/healthz /livez /readyz /version /version/')] },
  'system:heapster': {
    rules: [rule(read, 'core', 'events namespaces nodes pods'), rule(read, 'extensions', 'deployments')],
  },
  'system:node': { rules: nodeRules },
  'system:node-problem-detector': {
    rules: [rule('get', 'core', 'nodes'), rule('patch', 'core', 'nodes/status'), eventsRule],
  },
  'system:node-proxier': {
    rules: [
      rule('list watch', 'core', 'endpoints services'),
      rule('get list watch', 'core', 'nodes'),
      eventsRule,
      rule('list watch', 'discovery.k8s.io', 'endpointslices'),
      rule('list watch', 'networking.k8s.io', 'servicecidrs'),
    ],
  },
  // The next roles are naru's own. Upstream's DNS, ingress and metrics-server add-ons ship their roles in their manifests.
  // admission/addon-restriction.ts limits their writes to their own objects.
  'system:aggregated-metrics-reader': {
    rules: [rule(read, 'metrics.k8s.io', 'pods nodes')],
    labels: Object.fromEntries(['admin', 'edit', 'view'].map((each) => [aggregateLabel(each), 'true'])),
  },
  'system:metrics-server': {
    rules: [
      rule('get', 'core', 'nodes/metrics'),
      rule('list watch', 'core', 'nodes pods'),
      rule('create', 'apiregistration.k8s.io', 'apiservices'),
      rule('list watch update', 'apiregistration.k8s.io', 'apiservices', 'v1.metrics.k8s.io v1beta1.metrics.k8s.io'),
      rule('delete', 'apiregistration.k8s.io', 'apiservices', 'v1.metrics.k8s.io'),
    ],
  },
  'system:ingress': {
    rules: [
      rule('list watch', 'core', 'configmaps secrets services'),
      rule('list watch', 'discovery.k8s.io', 'endpointslices'),
      rule('list watch', 'networking.k8s.io', 'ingresses ingressclasses'),
      rule('create', 'networking.k8s.io', 'ingressclasses'),
      rule('create patch', 'core', 'events'),
      rule('update', 'networking.k8s.io', 'ingresses/status'),
      rule('list watch', 'core', 'namespaces'),
      rule('list watch', 'apiextensions.k8s.io', 'customresourcedefinitions'),
      rule(
        'list watch',
        'gateway.networking.k8s.io',
        'backendtlspolicies gatewayclasses gateways grpcroutes httproutes referencegrants',
      ),
      rule('create', 'gateway.networking.k8s.io', 'gatewayclasses'),
      rule(
        'update',
        'gateway.networking.k8s.io',
        'backendtlspolicies/status gatewayclasses/status gateways/status grpcroutes/status httproutes/status',
      ),
      // For `blockOwnerDeletion`, if OwnerReferencesPermissionEnforcement is enabled.
      rule('update', 'gateway.networking.k8s.io', 'gateways/finalizers'),
      rule('update', 'core', 'services/finalizers'),
      // The ingress has a Service with EndpointSlices, and so does each Gateway, in its own namespace.
      rule('create update delete', 'core', 'services'),
      rule('create update delete', 'discovery.k8s.io', 'endpointslices'),
      rule('create list update watch', 'core', 'endpoints'),
      // A restricted Gateway admits connections from the nodes.
      rule('list watch', 'core', 'nodes'),
    ],
  },
  'system:dashboard': {
    rules: [
      rule('list watch', 'core', 'events nodes pods services'),
      rule('get', 'core', 'pods/log'),
      rule('list watch', 'apps', 'daemonsets deployments replicasets statefulsets'),
      rule('list watch', 'discovery.k8s.io', 'endpointslices'),
      rule('list watch', 'networking.k8s.io', 'ingresses'),
      rule('list watch', 'coordination.k8s.io', 'leases', 'kube-controller-manager kube-scheduler'),
      rule('list', 'metrics.k8s.io', 'nodes'),
    ],
  },
  // Bound only in the namespace of the dashboard's example.
  'system:dashboard-example': {
    rules: [
      rule('create get patch', 'apps', 'deployments', 'hello'),
      rule('create patch', 'core', 'services', 'hello'),
      rule('create patch', 'networking.k8s.io', 'ingresses', 'hello'),
      rule('delete', 'core', 'pods'),
    ],
  },
  'system:network-policy': {
    rules: [rule('list watch', 'core', 'namespaces pods'), rule('list watch', 'networking.k8s.io', 'networkpolicies')],
  },
  'system:cluster-dns': {
    rules: [
      rule('list watch', 'core', 'namespaces nodes services'),
      rule('list watch', 'discovery.k8s.io', 'endpointslices'),
    ],
  },
  'system:kubelet-api-admin': {
    rules: [
      rule(read, 'core', 'nodes'),
      rule('proxy', 'core', 'nodes'),
      rule('*', 'core', 'nodes/log nodes/metrics nodes/proxy nodes/stats'),
      rule('*', 'core', 'nodes/configz nodes/healthz nodes/pods'),
    ],
  },
  'system:node-bootstrapper': {
    rules: [rule('create get list watch', 'certificates.k8s.io', 'certificatesigningrequests')],
  },
  'system:auth-delegator': {
    rules: [
      rule('create', 'authentication.k8s.io', 'tokenreviews'),
      rule('create', 'authorization.k8s.io', 'subjectaccessreviews'),
    ],
  },
  'system:kube-aggregator': { rules: [rule(read, 'core', 'endpoints services')] },
  'system:kube-controller-manager': { rules: controllerManagerRules },
  'system:kube-dns': { rules: [rule('list watch', 'core', 'endpoints services')] },
  'system:persistent-volume-provisioner': {
    rules: [
      rule('create delete get list watch', 'core', 'persistentvolumes'),
      rule('get list update watch', 'core', 'persistentvolumeclaims'),
      rule(read, 'storage.k8s.io', 'storageclasses'),
      rule('watch', 'core', 'events'),
      eventsRule,
    ],
  },
  'system:kube-scheduler': { rules: schedulerRules },
  'system:volume-scheduler': {
    rules: [
      rule('get list patch update watch', 'core', 'persistentvolumes'),
      rule(read, 'storage.k8s.io', 'storageclasses'),
      rule('get list patch update watch', 'core', 'persistentvolumeclaims'),
    ],
  },
  'system:certificates.k8s.io:certificatesigningrequests:nodeclient': {
    rules: [rule('create', 'certificates.k8s.io', 'certificatesigningrequests/nodeclient')],
  },
  'system:certificates.k8s.io:certificatesigningrequests:selfnodeclient': {
    rules: [rule('create', 'certificates.k8s.io', 'certificatesigningrequests/selfnodeclient')],
  },
  'system:certificates.k8s.io:legacy-unknown-approver': {
    rules: [rule('approve', 'certificates.k8s.io', 'signers', signerNames.legacyUnknown)],
  },
  'system:certificates.k8s.io:kubelet-serving-approver': {
    rules: [rule('approve', 'certificates.k8s.io', 'signers', signerNames.kubeletServing)],
  },
  'system:certificates.k8s.io:kube-apiserver-client-approver': {
    rules: [rule('approve', 'certificates.k8s.io', 'signers', signerNames.client)],
  },
  'system:certificates.k8s.io:kube-apiserver-client-kubelet-approver': {
    rules: [rule('approve', 'certificates.k8s.io', 'signers', signerNames.kubeletClient)],
  },
  'system:cluster-trust-bundle-discovery': { rules: [rule(read, 'certificates.k8s.io', 'clustertrustbundles')] },
  'system:service-account-issuer-discovery': {
    rules: [
      urls(
        'get',
        '/.well-known/openid-configuration /.well-known/openid-configuration/ /openid/v1/jwks /openid/v1/jwks/',
      ),
    ],
  },
};

const podControllerRules = (kind: string, groups: string): readonly PolicyRule[] => [
  rule('get list patch update watch', groups, kind),
  rule('update', groups, `${kind}/finalizers`),
  rule('update', groups, `${kind}/status`),
  rule('create delete list patch watch', 'core', 'pods'),
  eventsRule,
];

/** Rules of each controller's own ClusterRole, `system:controller:NAME`. */
const controllerRules: Readonly<Record<string, readonly PolicyRule[]>> = {
  'attachdetach-controller': [
    rule('list watch', 'core', 'persistentvolumeclaims persistentvolumes'),
    rule(read, 'core', 'nodes'),
    rule('patch update', 'core', 'nodes/status'),
    rule('list watch', 'core', 'pods'),
    eventsRule,
    rule('create delete get list watch', 'storage.k8s.io', 'volumeattachments'),
    rule(read, 'storage.k8s.io', 'csidrivers csinodes'),
  ],
  'clusterrole-aggregation-controller': [rule('escalate get list patch update watch', group, 'clusterroles')],
  'cronjob-controller': [
    rule('get list update watch', 'batch', 'cronjobs'),
    rule('create delete get list patch update watch', 'batch', 'jobs'),
    rule('update', 'batch', 'cronjobs/status'),
    rule('update', 'batch', 'cronjobs/finalizers'),
    rule('delete list watch', 'core', 'pods'),
    eventsRule,
  ],
  'daemon-set-controller': [
    rule(read, 'apps extensions', 'daemonsets'),
    rule('update', 'apps extensions', 'daemonsets/status'),
    rule('update', 'apps extensions', 'daemonsets/finalizers'),
    rule('list watch', 'core', 'nodes'),
    rule('create delete list patch watch', 'core', 'pods'),
    rule('create', 'core', 'pods/binding'),
    rule('create delete get list patch update watch', 'apps', 'controllerrevisions'),
    eventsRule,
  ],
  'deployment-controller': [
    rule('get list update watch', 'apps extensions', 'deployments'),
    rule('update', 'apps extensions', 'deployments/status'),
    rule('update', 'apps extensions', 'deployments/finalizers'),
    rule('create delete get list patch update watch', 'apps extensions', 'replicasets'),
    rule('get list update watch', 'core', 'pods'),
    eventsRule,
  ],
  'device-taint-eviction-controller': [
    rule('delete get list watch', 'core', 'pods'),
    rule('patch update', 'core', 'pods/status'),
    rule(read, 'resource.k8s.io', 'deviceclasses devicetaintrules resourceclaims resourceslices'),
    rule('patch update', 'resource.k8s.io', 'devicetaintrules/status'),
    eventsRule,
  ],
  'disruption-controller': [
    rule(read, 'apps extensions', 'deployments'),
    rule(read, 'apps extensions', 'replicasets'),
    rule(read, 'core', 'replicationcontrollers'),
    rule(read, 'policy', 'poddisruptionbudgets'),
    rule(read, 'apps', 'statefulsets'),
    rule('patch update', 'policy', 'poddisruptionbudgets/status'),
    rule('patch update', 'core', 'pods/status'),
    rule(read, 'core', 'pods'),
    rule('get', '*', '*/scale'),
    eventsRule,
  ],
  'endpoint-controller': [
    rule(read, 'core', 'pods services'),
    rule('create delete get list update watch', 'core', 'endpoints'),
    rule('create', 'core', 'endpoints/restricted'),
    eventsRule,
  ],
  'endpointslice-controller': [
    rule(read, 'core', 'nodes pods services'),
    rule('update', 'core', 'services/finalizers'),
    rule('create delete get list update watch', 'discovery.k8s.io', 'endpointslices'),
    eventsRule,
  ],
  'endpointslicemirroring-controller': [
    rule(read, 'core', 'endpoints services'),
    rule('update', 'core', 'services/finalizers'),
    rule('update', 'core', 'endpoints/finalizers'),
    rule('create delete get list update watch', 'discovery.k8s.io', 'endpointslices'),
    eventsRule,
  ],
  'ephemeral-volume-controller': [
    rule(read, 'core', 'pods'),
    rule('update', 'core', 'pods/finalizers'),
    rule('create get list watch', 'core', 'persistentvolumeclaims'),
    eventsRule,
  ],
  'expand-controller': [
    rule('get list patch update watch', 'core', 'persistentvolumes'),
    rule('patch update', 'core', 'persistentvolumeclaims/status'),
    rule(read, 'core', 'persistentvolumeclaims'),
    eventsRule,
  ],
  'generic-garbage-collector': [rule('delete get list patch update watch', '*', '*'), eventsRule],
  'horizontal-pod-autoscaler': [
    rule(read, 'autoscaling', 'horizontalpodautoscalers'),
    rule('update', 'autoscaling', 'horizontalpodautoscalers/status'),
    rule('get update', '*', '*/scale'),
    rule('list watch', 'core', 'pods'),
    rule('list watch', 'metrics.k8s.io', 'pods'),
    rule(read, 'custom.metrics.k8s.io', '*'),
    rule(read, 'external.metrics.k8s.io', '*'),
    eventsRule,
  ],
  'job-controller': [
    rule('get list patch update watch', 'batch', 'jobs'),
    rule('update', 'batch', 'jobs/status'),
    rule('update', 'batch', 'jobs/finalizers'),
    rule('create delete list patch watch', 'core', 'pods'),
    eventsRule,
  ],
  'kube-apiserver-serving-clustertrustbundle-publisher': [
    rule('attest', 'certificates.k8s.io', 'signers', 'kubernetes.io/kube-apiserver-serving'),
    rule('create delete list update watch', 'certificates.k8s.io', 'clustertrustbundles'),
    eventsRule,
  ],
  'legacy-service-account-token-cleaner': [
    rule('get', 'core', 'configmaps', 'kube-apiserver-legacy-service-account-token-tracking'),
    rule('delete patch', 'core', 'secrets'),
  ],
  // Specific to naru. `update` and `delete` on nodes/proxy reach only the kubelet's volume API, its sole use of PUT and DELETE.
  'local-volume-provisioner': [
    rule('create delete get list update watch', 'core', 'persistentvolumes'),
    rule('get list update watch', 'core', 'persistentvolumeclaims'),
    rule('update', 'core', 'persistentvolumeclaims/status'),
    rule('create get list watch', 'storage.k8s.io', 'storageclasses'),
    rule(read, 'core', 'nodes'),
    rule('delete update', 'core', 'nodes/proxy'),
    eventsRule,
  ],
  'namespace-controller': [
    rule('delete get list watch', 'core', 'namespaces'),
    rule('update', 'core', 'namespaces/finalize namespaces/status'),
    rule('delete deletecollection get list watch', '*', '*'),
  ],
  'node-controller': [
    rule('delete get list patch update watch', 'core', 'nodes'),
    rule('patch update', 'core', 'nodes/status'),
    rule('patch update', 'core', 'pods/status'),
    rule('delete get list watch', 'core', 'pods'),
    eventsRule,
  ],
  'persistent-volume-binder': [
    rule('create delete get list update watch', 'core', 'persistentvolumes'),
    rule('update', 'core', 'persistentvolumes/status'),
    rule('get list update watch', 'core', 'persistentvolumeclaims'),
    rule('update', 'core', 'persistentvolumeclaims/status'),
    rule('create delete get list watch', 'core', 'pods'),
    rule(read, 'storage.k8s.io', 'storageclasses'),
    rule('list watch', 'core', 'nodes'),
    rule('watch', 'core', 'events'),
    eventsRule,
  ],
  'pod-garbage-collector': [
    rule('delete list watch', 'core', 'pods'),
    rule(read, 'core', 'nodes'),
    rule('patch', 'core', 'pods/status'),
    // Not upstream's.
    urls('get', '/memory-budget'),
  ],
  podcertificaterequestcleaner: [rule('delete get list watch', 'certificates.k8s.io', 'podcertificaterequests')],
  'pv-protection-controller': [rule('get list update watch', 'core', 'persistentvolumes'), eventsRule],
  'pvc-protection-controller': [
    rule('get list update watch', 'core', 'persistentvolumeclaims'),
    rule('update', 'core', 'persistentvolumeclaims/status'),
    rule(read, 'core', 'pods'),
    eventsRule,
  ],
  'volumeattributesclass-protection-controller': [
    rule('get list update watch', 'storage.k8s.io', 'volumeattributesclasses'),
    rule(read, 'core', 'persistentvolumeclaims persistentvolumes'),
    eventsRule,
  ],
  'replicaset-controller': podControllerRules('replicasets', 'apps extensions'),
  'replication-controller': podControllerRules('replicationcontrollers', 'core'),
  'resource-claim-controller': [
    rule('get list watch', 'core', 'pods'),
    rule('update', 'core', 'pods/finalizers'),
    rule('create delete get list watch', 'resource.k8s.io', 'resourceclaims'),
    rule('patch update', 'resource.k8s.io', 'resourceclaims resourceclaims/binding resourceclaims/status'),
    rule('patch update', 'core', 'pods/status'),
    eventsRule,
  ],
  'resourcequota-controller': [
    rule('list watch', '*', '*'),
    rule('update', 'core', 'resourcequotas/status'),
    eventsRule,
  ],
  'root-ca-cert-publisher': [rule('create update', 'core', 'configmaps'), eventsRule],
  'route-controller': [rule('list watch', 'core', 'nodes'), rule('patch', 'core', 'nodes/status'), eventsRule],
  'selinux-warning-controller': [
    rule(read, 'core', 'persistentvolumeclaims persistentvolumes pods'),
    rule(read, 'storage.k8s.io', 'csidrivers'),
    eventsRule,
  ],
  'service-account-controller': [rule('create', 'core', 'serviceaccounts'), eventsRule],
  'service-cidrs-controller': [
    rule('get list patch update watch', 'networking.k8s.io', 'servicecidrs'),
    rule('patch update', 'networking.k8s.io', 'servicecidrs/finalizers'),
    rule('patch update', 'networking.k8s.io', 'servicecidrs/status'),
    rule(read, 'networking.k8s.io', 'ipaddresses'),
    eventsRule,
  ],
  'service-controller': [
    rule(read, 'core', 'services'),
    rule('patch update', 'core', 'services/status'),
    rule('list watch', 'core', 'nodes'),
    eventsRule,
  ],
  'statefulset-controller': [
    rule('list watch', 'core', 'pods'),
    rule(read, 'apps', 'statefulsets'),
    rule('update', 'apps', 'statefulsets/status'),
    rule('update', 'apps', 'statefulsets/finalizers'),
    rule('create delete get patch update', 'core', 'pods'),
    rule('create delete get list patch update watch', 'apps', 'controllerrevisions'),
    rule('create delete get list update watch', 'core', 'persistentvolumeclaims'),
    rule('update', 'core', 'pods/finalizers'),
    eventsRule,
  ],
  'storage-version-migrator-controller': [
    // Upstream's may also create anything. All controllers would get that right, because they share one identity.
    rule('list patch', '*', '*'),
    rule('get', 'apiextensions.k8s.io', 'customresourcedefinitions'),
    rule('patch', 'apiextensions.k8s.io', 'customresourcedefinitions/status'),
    rule('update', 'storagemigration.k8s.io', 'storageversionmigrations/status'),
  ],
  'ttl-after-finished-controller': [rule('delete get list watch', 'batch', 'jobs'), eventsRule],
  'ttl-controller': [rule('list patch update watch', 'core', 'nodes'), eventsRule],
  'validatingadmissionpolicy-status-controller': [
    rule(read, 'admissionregistration.k8s.io', 'validatingadmissionpolicies'),
    rule('get patch update', 'admissionregistration.k8s.io', 'validatingadmissionpolicies/status'),
    eventsRule,
  ],
  'certificate-controller': [
    rule('delete get list watch', 'certificates.k8s.io', 'certificatesigningrequests'),
    rule('update', 'certificates.k8s.io', 'certificatesigningrequests/approval certificatesigningrequests/status'),
    // Unlike upstream, the approver also handles serving certificates, for nodes that may create `selfnodeserver`.
    rule('approve', 'certificates.k8s.io', 'signers', `${signerNames.kubeletClient} ${signerNames.kubeletServing}`),
    rule(
      'sign',
      'certificates.k8s.io',
      'signers',
      'kubernetes.io/kube-apiserver-client kubernetes.io/kube-apiserver-client-kubelet kubernetes.io/kubelet-serving kubernetes.io/legacy-unknown',
    ),
    rule('create', 'authorization.k8s.io', 'subjectaccessreviews'),
    eventsRule,
  ],
};

/** Subjects of the bootstrap ClusterRoleBindings, each named after its ClusterRole. */
const clusterRoleBindings: Readonly<Record<string, readonly Subject[]>> = {
  'cluster-admin': [groupSubject('system:masters')],
  'system:monitoring': [groupSubject('system:monitoring')],
  'system:discovery': [groupSubject('system:authenticated')],
  'system:basic-user': [groupSubject('system:authenticated')],
  'system:public-info-viewer': [groupSubject('system:authenticated'), groupSubject('system:unauthenticated')],
  'system:node': [],
  'system:node-proxier': [userSubject('system:kube-proxy')],
  'system:network-policy': [userSubject('system:kube-proxy')],
  'system:cluster-dns': [userSubject('system:cluster-dns')],
  'system:metrics-server': [userSubject('system:metrics-server')],
  'system:ingress': [userSubject('system:ingress')],
  'system:dashboard': [userSubject('system:dashboard')],
  'system:kube-controller-manager': [userSubject('system:kube-controller-manager')],
  // Upstream leaves this binding to the installer. The user name is the one in kubeadm's kubelet client certificate.
  'system:kubelet-api-admin': [userSubject('kube-apiserver-kubelet-client')],
  'system:kube-dns': [{ kind: 'ServiceAccount', name: 'kube-dns', namespace: 'kube-system' }],
  'system:kube-scheduler': [userSubject('system:kube-scheduler')],
  'system:volume-scheduler': [userSubject('system:kube-scheduler')],
  'system:cluster-trust-bundle-discovery': [groupSubject('system:serviceaccounts')],
  'system:service-account-issuer-discovery': [groupSubject('system:serviceaccounts')],
};

type Subject = Model<'RbacV1Subject'>;

function groupSubject(name: string): Subject {
  return { kind: 'Group', apiGroup: group, name };
}

function userSubject(name: string): Subject {
  return { kind: 'User', apiGroup: group, name };
}

interface NamespacedRole {
  readonly namespace: string;
  readonly name: string;
  readonly rules: readonly PolicyRule[];
  readonly subjects: readonly Subject[];
}

const leaderLockRules = [rule('create get list update watch', 'coordination.k8s.io', 'leases leasecandidates')];

const kubeSystem = 'kube-system';
const account = (name: string): Subject => ({ kind: 'ServiceAccount', name, namespace: kubeSystem });

/** Access to the Lease in which the instances of a component register. */
const instanceLease = (name: string) => [
  rule('create', 'coordination.k8s.io', 'leases'),
  rule('get list watch patch', 'coordination.k8s.io', 'leases', name),
];

/** Bootstrap Roles. Each one with subjects also gets a RoleBinding of the same name. */
const roles: readonly NamespacedRole[] = [
  {
    namespace: kubeSystem,
    name: 'system:cluster-dns',
    rules: [
      rule('create', 'core', 'services'),
      // The names of its EndpointSlices contain the addresses of its instances.
      rule('create delete get update', 'discovery.k8s.io', 'endpointslices'),
      ...instanceLease('kube-dns'),
    ],
    subjects: [userSubject('system:cluster-dns')],
  },
  {
    namespace: kubeSystem,
    name: 'system:ingress',
    rules: [rule('get', 'discovery.k8s.io', 'endpointslices'), ...instanceLease('naru-ingress')],
    subjects: [userSubject('system:ingress')],
  },
  {
    namespace: kubeSystem,
    name: 'system:load-balancer-pool',
    rules: [rule('delete patch', 'coordination.k8s.io', 'leases', LOAD_BALANCER_LEASE.name)],
    subjects: [userSubject('system:kube-controller-manager')],
  },
  {
    namespace: kubeSystem,
    name: 'system:load-balancer-announcer',
    rules: [rule('get list patch watch', 'coordination.k8s.io', 'leases', LOAD_BALANCER_LEASE.name)],
    // Joined nodes use the ServiceAccount.
    subjects: [userSubject('system:kube-proxy'), account('kube-proxy')],
  },
  {
    namespace: kubeSystem,
    name: 'system:metrics-server',
    rules: [rule('create', 'core', 'services'), rule('list watch update', 'core', 'services', 'metrics-server')],
    subjects: [userSubject('system:metrics-server')],
  },
  {
    namespace: kubeSystem,
    name: 'extension-apiserver-authentication-reader',
    rules: [rule(read, 'core', 'configmaps', 'extension-apiserver-authentication')],
    subjects: [],
  },
  {
    namespace: kubeSystem,
    name: 'system:controller:bootstrap-signer',
    rules: [rule(read, 'core', 'secrets')],
    subjects: [account('bootstrap-signer'), userSubject('system:kube-controller-manager')],
  },
  {
    namespace: kubeSystem,
    name: 'system:controller:cloud-provider',
    rules: [rule('create get list watch', 'core', 'configmaps')],
    subjects: [account('cloud-provider')],
  },
  {
    namespace: kubeSystem,
    name: 'system:controller:token-cleaner',
    rules: [rule('delete get list watch', 'core', 'secrets'), eventsRule],
    subjects: [account('token-cleaner'), userSubject('system:kube-controller-manager')],
  },
  {
    namespace: kubeSystem,
    name: 'system::leader-locking-kube-controller-manager',
    rules: leaderLockRules,
    subjects: [
      userSubject('system:kube-controller-manager'),
      account('kube-controller-manager'),
      account('leader-election-controller'),
    ],
  },
  {
    namespace: kubeSystem,
    name: 'system::leader-locking-kube-scheduler',
    rules: leaderLockRules,
    subjects: [userSubject('system:kube-scheduler'), account('kube-scheduler')],
  },
  {
    namespace: 'kube-public',
    name: 'system:controller:bootstrap-signer',
    rules: [rule(read, 'core', 'configmaps'), rule('update', 'core', 'configmaps', 'cluster-info'), eventsRule],
    subjects: [account('bootstrap-signer'), userSubject('system:kube-controller-manager')],
  },
];

/** Subjects of the RoleBinding to extension-apiserver-authentication-reader, whose name differs from its Role's. */
const extensionReaders: readonly Subject[] = [
  userSubject('system:kube-controller-manager'),
  userSubject('system:kube-scheduler'),
  userSubject('system:metrics-server'),
];

function metadata(name: string, extra: Readonly<Record<string, unknown>> = {}): KubeObject['metadata'] {
  return {
    name,
    labels: { ...bootstrapMeta.labels },
    annotations: { ...bootstrapMeta.annotations },
    ...extra,
  };
}

function binding(
  kind: 'ClusterRoleBinding' | 'RoleBinding',
  meta: KubeObject['metadata'],
  roleRef: { readonly kind: string; readonly name: string },
  subjects: readonly Subject[],
): KubeObject {
  const object = { apiVersion, kind, metadata: meta, roleRef: { apiGroup: group, ...roleRef }, subjects };
  return object;
}

function clusterRole(name: string, { rules, labels, aggregates }: RoleDefinition): KubeObject {
  const object = {
    apiVersion,
    kind: 'ClusterRole',
    metadata: metadata(name, { labels: { ...bootstrapMeta.labels, ...labels } }),
    rules,
    ...(aggregates === undefined
      ? {}
      : {
          aggregationRule: {
            clusterRoleSelectors: aggregates.map((each) => ({ matchLabels: { [aggregateLabel(each)]: 'true' } })),
          },
        }),
  };
  return object;
}

/**
 * All bootstrap RBAC objects, in creation order. Upstream runs each controller under its own ServiceAccount in kube-system. Our
 * controller-manager uses a single identity, so system:kube-controller-manager is bound to every controller role, as upstream's
 * documentation requires for that setup.
 */
export function bootstrapPolicy(): readonly KubeObject[] {
  const controllers = Object.entries(controllerRules).map(([name, rules]) => ({
    name,
    role: `system:controller:${name}`,
    rules,
  }));
  return [
    ...Object.entries(clusterRoles).map(([name, definition]) => clusterRole(name, definition)),
    ...controllers.map(({ role, rules }) => clusterRole(role, { rules })),
    ...Object.entries(clusterRoleBindings).map(([name, subjects]) =>
      binding('ClusterRoleBinding', metadata(name), { kind: 'ClusterRole', name }, subjects),
    ),
    ...controllers.map(({ name, role }) =>
      binding('ClusterRoleBinding', metadata(role), { kind: 'ClusterRole', name: role }, [
        account(name),
        userSubject('system:kube-controller-manager'),
      ]),
    ),
    ...roles.map(({ namespace, name, rules }) => {
      const object = { apiVersion, kind: 'Role', metadata: metadata(name, { namespace }), rules };
      return object;
    }),
    ...roles
      .filter(({ subjects }) => subjects.length > 0)
      .map(({ namespace, name, subjects }) =>
        binding('RoleBinding', metadata(name, { namespace }), { kind: 'Role', name }, subjects),
      ),
    binding(
      'RoleBinding',
      metadata('system::extension-apiserver-authentication-reader', { namespace: kubeSystem }),
      { kind: 'Role', name: 'extension-apiserver-authentication-reader' },
      extensionReaders,
    ),
  ];
}
