/**
 * Authorization in a new cluster. The expected decisions follow upstream's documented roles (bootstrappolicy) and node authorizer.
 *
 *     IDENTITY
 *     + VERBS [GROUP:]RESOURCES [NAMESPACE/][NAME] [?FIELD=VALUE]     allowed
 *     - …                                                            not allowed
 *
 * Lists have commas; each verb on each resource is a row. `/NAME` is in no namespace, `*` stands for all verbs.
 */
import type { KubeObject } from '@naru/api';
import t from '@naru/testkit/tap';
import type { UserInfo } from '../src/authentication/authenticator.ts';
import type { AuthorizationAttributes } from '../src/authorization/authorizer.ts';
import { bootstrapPolicy } from '../src/authorization/bootstrap-policy.ts';
import { createAuthorizer } from '../src/authorization/cluster-authorizer.ts';
import { parseSelectors } from '../src/authorization/selectors.ts';
import { asStored } from './object-fixture.ts';

const everyVerb = ['get', 'list', 'watch', 'create', 'update', 'patch', 'delete', 'deletecollection'];

const known = (name: string, ...groups: string[]): UserInfo => ({ name, groups: [...groups, 'system:authenticated'] });
const account = (name: string, namespace = 'kube-system'): UserInfo =>
  known(`system:serviceaccount:${namespace}:${name}`, 'system:serviceaccounts', `system:serviceaccounts:${namespace}`);

const identities: Readonly<Record<string, UserInfo>> = {
  anonymous: { name: 'system:anonymous', groups: ['system:unauthenticated'] },
  somebody: known('somebody'),
  masters: known('admin', 'system:masters'),
  monitoring: known('prometheus', 'system:monitoring'),
  pod: account('default', 'team'),
  // By RoleBindings in the namespace team.
  viewer: known('viewer'),
  editor: known('editor'),
  owner: known('owner'),
  node: known('system:node:n1', 'system:nodes'),
  unnamed: known('system:node:', 'system:nodes'),
  ungrouped: known('system:node:n1'),
  unprefixed: known('system:user:n1', 'system:nodes'),
  proxy: known('system:kube-proxy'),
  scheduler: known('system:kube-scheduler'),
  manager: known('system:kube-controller-manager'),
  deployments: account('deployment-controller'),
  replicasets: account('replicaset-controller'),
  jobs: account('job-controller'),
  garbage: account('generic-garbage-collector'),
  namespaces: account('namespace-controller'),
  endpointslices: account('endpointslice-controller'),
  tokens: account('token-cleaner'),
};

const table = `
anonymous
+ get /healthz,/livez,/readyz,/version,/version/
- get /api,/apis,/apis/apps/v1,/openapi/v2,/metrics,/
- get,list,watch,create pods,secrets,configmaps,namespaces,nodes team/x
- create authorization.k8s.io:selfsubjectaccessreviews
somebody
+ get /api,/api/v1,/apis,/apis/apps/v1,/openapi/v2,/openapi/v3,/healthz,/livez,/readyz,/version
- get /metrics,/healthz/etcd,/logs,/.well-known/openid-configuration
- post /api,/healthz
+ create authorization.k8s.io:selfsubjectaccessreviews,selfsubjectrulesreviews
+ create authentication.k8s.io:selfsubjectreviews
- create authorization.k8s.io:subjectaccessreviews
- create authentication.k8s.io:tokenreviews
- get,list,create,delete pods,secrets,configmaps,events team/x
- impersonate users,groups /admin
masters
+ * pods,secrets,nodes team/x
+ * example.com:widgets team/x
+ get,post,delete /metrics,/anything
+ impersonate users,groups /x
+ escalate,bind rbac.authorization.k8s.io:clusterroles /x
monitoring
+ get /metrics,/metrics/slis,/healthz,/healthz/etcd,/livez/ping,/readyz/shutdown
+ get nodes/metrics /x
- get nodes,nodes/proxy /x
- get /logs
- get,list pods,nodes team/x
pod
+ get /.well-known/openid-configuration,/openid/v1/jwks,/api,/version
- get,list,create pods,secrets,configmaps,serviceaccounts team/x
viewer
+ get,list,watch pods,services,configmaps,endpoints,events,serviceaccounts,pods/log,pods/status,resourcequotas team/x
+ get,list,watch apps:deployments,statefulsets,deployments/scale team/x
+ get,list,watch batch:jobs,cronjobs team/x
+ get,list,watch networking.k8s.io:ingresses,networkpolicies team/x
- get,list,watch secrets,pods/exec,pods/proxy,services/proxy team/x
- create,update,patch,delete pods,configmaps,services team/x
- get,list rbac.authorization.k8s.io:roles,rolebindings team/x
- get,list pods other/x
- list pods
editor
+ * pods,services,configmaps,secrets,persistentvolumeclaims,serviceaccounts team/x
+ * apps:deployments,replicasets team/x
+ create pods/exec,pods/attach,pods/portforward,pods/eviction,serviceaccounts/token team/x
+ get pods/exec,pods/proxy,services/proxy team/x
+ impersonate serviceaccounts team/x
- create,update,delete rbac.authorization.k8s.io:roles,rolebindings team/x
- create,update,delete resourcequotas,limitranges,endpoints team/x
- impersonate users,groups team/x
- create secrets other/x
owner
+ * rbac.authorization.k8s.io:roles,rolebindings team/x
+ * secrets,pods team/x
+ create authorization.k8s.io:localsubjectaccessreviews team/
- create,update,delete resourcequotas,limitranges team/x
- update,delete namespaces team/team
- create rbac.authorization.k8s.io:clusterroles,clusterrolebindings
- escalate,bind rbac.authorization.k8s.io:roles team/x
node
+ get,list,watch nodes /n1
- get,list,watch nodes /n2
- list,watch nodes
+ create,update,patch nodes /n1
+ update,patch nodes/status /n1
- delete,deletecollection nodes /n1
- get nodes/proxy,nodes/metrics,nodes/status /n1
- create,delete nodes/status /n1
+ list,watch pods ?spec.nodeName=n1
- list,watch pods ?spec.nodeName=n2
- list,watch pods ?spec.nodeName!=n1
- list,watch pods ?spec.serviceAccountName=n1
- list,watch pods
+ get,list,watch pods team/own
- get,list,watch pods team/far
+ create,delete pods team/x
- update,patch pods team/own
+ update,patch pods/status team/own
- get,create,delete pods/status team/own
+ create pods/eviction team/own
- get,update,delete pods/eviction team/own
- create pods/binding,pods/exec team/own
+ get,list,watch secrets team/mounted
+ get,list,watch configmaps team/mounted
- get,list,watch secrets,configmaps team/other
- list,watch secrets,configmaps team/
- list,watch secrets,configmaps
- create,update,patch,delete secrets,configmaps team/mounted
- get,list,watch secrets team/mirrored
- get secrets team/far
- get secrets,configmaps,persistentvolumeclaims team/undefined
+ get persistentvolumeclaims team/claim
- list,watch,update persistentvolumeclaims team/claim
+ update,patch persistentvolumeclaims/status team/claim
- update persistentvolumeclaims/status team/other
- get,create,delete persistentvolumeclaims/status team/claim
+ get persistentvolumes /volume
- get persistentvolumes /other
- get persistentvolumes /far
- get persistentvolumes/status /volume
- list,watch,update persistentvolumes /volume
+ get secrets team/staged
- get configmaps team/staged
- get secrets team/controllers
+ get secrets team/defaulted
+ get secrets drivers/expanded
- get secrets team/expanded
+ create serviceaccounts/token team/runner
+ get serviceaccounts team/runner
- create serviceaccounts/token team/other
- list,update serviceaccounts team/runner
+ get,create,update,patch,delete coordination.k8s.io:leases kube-node-lease/n1
- get,update,patch,delete coordination.k8s.io:leases kube-node-lease/n2
- get,update coordination.k8s.io:leases kube-system/n1
- list,watch coordination.k8s.io:leases kube-node-lease/n1
+ get,create,update,patch,delete storage.k8s.io:csinodes /n1
- get,update,patch,delete storage.k8s.io:csinodes /n2
- list,watch storage.k8s.io:csinodes
- list,watch,deletecollection storage.k8s.io:csinodes /n1
- get,update storage.k8s.io:csinodes/status /n1
+ get storage.k8s.io:volumeattachments /mine
- get storage.k8s.io:volumeattachments /others
+ create resource.k8s.io:resourceslices /x
+ get,update,patch,delete resource.k8s.io:resourceslices /mine
- get,update,patch,delete resource.k8s.io:resourceslices /others
+ list,watch,deletecollection resource.k8s.io:resourceslices ?spec.nodeName=n1
- list,watch,deletecollection resource.k8s.io:resourceslices ?spec.nodeName=n2
- list,watch,deletecollection resource.k8s.io:resourceslices
- get,update resource.k8s.io:resourceslices/status /mine
+ get resource.k8s.io:resourceclaims team/gpu
+ get resource.k8s.io:resourceclaims team/generated
- get resource.k8s.io:resourceclaims team/other
+ get persistentvolumeclaims team/own-d
+ get,list,watch services
+ get,list,watch storage.k8s.io:csidrivers
+ get,list,watch node.k8s.io:runtimeclasses
+ create,update,patch events team/x
+ create authentication.k8s.io:tokenreviews
+ create authorization.k8s.io:subjectaccessreviews
+ create,get,list,watch certificates.k8s.io:certificatesigningrequests /x
- update certificates.k8s.io:certificatesigningrequests/approval /x
- get,list,delete namespaces /team
- get,list apps:deployments,daemonsets team/x
- get,list rbac.authorization.k8s.io:clusterroles
unprefixed
- get nodes /n1
- create pods team/x
unnamed
- create pods team/x
- list nodes
- get nodes /n1
- get secrets team/mounted
ungrouped
- get nodes /n1
- get secrets team/mounted
- create pods team/x
proxy
+ list,watch services,endpoints
+ get,list,watch nodes
+ list,watch discovery.k8s.io:endpointslices
+ create,update,patch events team/x
+ list,watch pods team/x
+ list,watch networking.k8s.io:networkpolicies team/x
- get,list secrets,configmaps team/x
- update,patch nodes,nodes/status /n1
- update services team/x
scheduler
+ get,list,watch,delete pods team/x
+ create pods/binding,bindings team/x
+ update,patch pods/status team/x
+ get,list,watch nodes,namespaces,services,persistentvolumes,persistentvolumeclaims
+ get,list,watch policy:poddisruptionbudgets
+ get,update coordination.k8s.io:leases kube-system/kube-scheduler
- get,update coordination.k8s.io:leases default/kube-controller-manager
- create,update,patch pods team/x
- get,list,watch secrets,configmaps team/x
- update,delete nodes /n1
manager
+ list,watch pods,secrets,configmaps
+ list,watch example.com:widgets
+ get,create,update,delete secrets team/x
+ create serviceaccounts/token team/x
+ get,update coordination.k8s.io:leases kube-system/kube-controller-manager
- impersonate users /x
- create rbac.authorization.k8s.io:clusterrolebindings
- create pods/exec team/x
- escalate,bind rbac.authorization.k8s.io:roles team/x
deployments
+ get,list,watch,update apps:deployments team/x
+ get,list,watch,create,update,patch,delete apps:replicasets team/x
+ update apps:deployments/status team/x
- create,delete apps:deployments team/x
- create,delete pods team/x
- get secrets team/x
replicasets
+ create,delete,list,watch,patch pods team/x
+ update apps:replicasets/status team/x
- create,delete apps:replicasets team/x
- get secrets,configmaps team/x
jobs
+ create,delete,list,watch,patch pods team/x
+ update batch:jobs/status,jobs/finalizers team/x
- create,delete batch:jobs,cronjobs team/x
garbage
+ get,list,watch,update,patch,delete pods,secrets team/x
+ delete example.com:widgets team/x
- create pods,secrets team/x
namespaces
+ get,list,watch,delete namespaces /team
+ update namespaces/finalize,namespaces/status /team
+ get,list,delete,deletecollection secrets,pods team/x
- create,update,patch secrets,pods team/x
endpointslices
+ get,list,create,update,delete discovery.k8s.io:endpointslices team/x
+ get,list,watch pods,services,nodes
- create,update,delete pods,services,endpoints team/x
tokens
+ get,list,watch,delete secrets kube-system/x
- create,update secrets kube-system/x
- get,list,delete secrets team/x
`;

interface Row {
  readonly text: string;
  readonly allowed: boolean;
  readonly attributes: AuthorizationAttributes;
}

function rowsOf(text: string): Row[] {
  const rows: Row[] = [];
  let identity = '';
  for (const line of text.trim().split('\n')) {
    const [sign = '', verbs = '', target = '', where = ''] = line.split(' ');
    if (verbs === '') {
      identity = sign;
      continue;
    }
    const user = identities[identity];
    if (user === undefined || (sign !== '+' && sign !== '-')) throw new Error(`no row: ${line}`);
    const isPath = target.startsWith('/');
    const [group = '', resources = ''] = target.includes(':') ? target.split(':') : ['', target];
    const [namespace = '', name = ''] = where.startsWith('?') || where === '' ? [] : where.split('/');
    const selectors = parseSelectors(new Map([['fieldSelector', where.startsWith('?') ? where.slice(1) : '']]));
    for (const verb of verbs === '*' ? everyVerb : verbs.split(','))
      for (const each of resources.split(',')) {
        const [resource = '', subresource = ''] = isPath ? [] : each.split('/');
        const attributes: AuthorizationAttributes = {
          ...selectors,
          user,
          verb,
          isResourceRequest: !isPath,
          path: isPath ? each : '',
          group: isPath ? '' : group,
          version: isPath ? '' : 'v1',
          resource,
          subresource,
          namespace,
          // A create has no name, except for a subresource.
          name: verb === 'create' && subresource === '' ? '' : name,
        };
        rows.push({ text: `${identity}: ${verb} ${each} ${where}`, allowed: sign === '+', attributes });
      }
  }
  return rows;
}

const volumes = [
  { name: 'a', secret: { secretName: 'mounted' } },
  { name: 'b', configMap: { name: 'mounted' } },
  { name: 'c', persistentVolumeClaim: { claimName: 'claim' } },
  { name: 'd', ephemeral: {} },
];
const containers = [{ name: 'c', image: 'i' }];
const pod = (name: string, spec: object, metadata: object = {}): KubeObject =>
  Object.assign({ apiVersion: 'v1', kind: 'Pod', metadata: { name, namespace: 'team', ...metadata } }, { spec });
const other = (kind: string, name: string, spec: object): KubeObject =>
  Object.assign({ apiVersion: '', kind, metadata: { name } }, { spec });
const rolesOf = { viewer: 'view', editor: 'edit', owner: 'admin' } as const;

/** The cluster's objects, by `resource.group`. */
const objects: readonly (readonly [string, KubeObject])[] = [
  [
    'pods.',
    Object.assign(
      pod('own', {
        nodeName: 'n1',
        serviceAccountName: 'runner',
        containers,
        volumes,
        resourceClaims: [
          { name: 'g', resourceClaimName: 'gpu' },
          { name: 't', resourceClaimTemplateName: 'other' },
        ],
      }),
      { status: { resourceClaimStatuses: [{ name: 't', resourceClaimName: 'generated' }] } },
    ),
  ],
  ['pods.', pod('far', { nodeName: 'n2', containers, volumes: [{ name: 'a', secret: { secretName: 'far' } }] })],
  [
    'pods.',
    pod(
      'mirror',
      { nodeName: 'n1', containers, volumes: [{ name: 'a', secret: { secretName: 'mirrored' } }] },
      { annotations: { 'kubernetes.io/config.mirror': 'x' } },
    ),
  ],
  [
    'persistentvolumes.',
    other('PersistentVolume', 'volume', {
      claimRef: { namespace: 'team', name: 'claim' },
      csi: {
        driver: 'd',
        volumeHandle: 'h',
        nodeStageSecretRef: { name: 'staged', namespace: 'team' },
        nodePublishSecretRef: { name: 'defaulted' },
        nodeExpandSecretRef: { name: 'expanded', namespace: 'drivers' },
        controllerPublishSecretRef: { name: 'controllers', namespace: 'team' },
      },
    }),
  ],
  [
    'persistentvolumes.',
    other('PersistentVolume', 'far', {
      claimRef: { namespace: 'team', name: 'far' },
      csi: { nodeStageSecretRef: { name: 'far', namespace: 'team' } },
    }),
  ],
  ['volumeattachments.storage.k8s.io', other('VolumeAttachment', 'mine', { nodeName: 'n1' })],
  ['volumeattachments.storage.k8s.io', other('VolumeAttachment', 'others', { nodeName: 'n2' })],
  ['resourceslices.resource.k8s.io', other('ResourceSlice', 'mine', { nodeName: 'n1' })],
  ['resourceslices.resource.k8s.io', other('ResourceSlice', 'others', { nodeName: 'n2' })],
  ...Object.entries(rolesOf).map(([name, role]): readonly [string, KubeObject] => [
    'rolebindings.rbac.authorization.k8s.io',
    Object.assign(
      { apiVersion: '', kind: 'RoleBinding', metadata: { name, namespace: 'team' } },
      { roleRef: { kind: 'ClusterRole', name: role }, subjects: [{ kind: 'User', name }] },
    ),
  ]),
];

await t.test('the default roles and the node authorizer grant the same access as upstream', (t) => {
  const authorizer = createAuthorizer();
  const tell = (key: string, object: KubeObject): void => {
    const dot = key.indexOf('.');
    authorizer.observe({
      type: 'ADDED',
      resource: { resource: key.slice(0, dot), group: key.slice(dot + 1) },
      object: asStored(object),
    });
  };
  for (const object of bootstrapPolicy()) tell(`${object.kind.toLowerCase()}s.rbac.authorization.k8s.io`, object);
  for (const [key, object] of objects) tell(key, object);
  const rows = rowsOf(table);
  t.ok(rows.length >= 300, `${rows.length} rows`);
  const wrong = rows.filter(
    ({ attributes, allowed }) => (authorizer.authorize(attributes).decision === 'allow') !== allowed,
  );
  t.strictSame(
    wrong.map(({ text, allowed }) => `${text}: must ${allowed ? '' : 'not '}be allowed`),
    [],
  );
  t.end();
});
