/** The API objects that let hosts join with a bootstrap token, named as upstream. Pure. */
import {
  apiVersionOf,
  clusterRoleBindings,
  clusterRoles,
  configMaps,
  roleBindings,
  roles,
  secrets,
  secretTypes,
  serviceAccounts,
  wellKnownAnnotations,
  type KubeObject,
  type Resource,
  type Secret,
} from '@naru/api';
import type { ClusterNetwork } from '../../spec/container-network.ts';
import type { RegistryOptions } from '../../spec/options.ts';

export const INFO = { namespace: 'kube-public', name: 'cluster-info' } as const;
export const NETWORK = { namespace: 'kube-system', name: 'naru-network' } as const;
export const PROXY_TOKEN = { namespace: 'kube-system', name: 'naru-kube-proxy-token' } as const;
export const CREDENTIALS = { namespace: 'kube-system', name: 'naru-registry-credentials' } as const;
export const TOKEN_NAMESPACE = 'kube-system';
const BOOTSTRAPPERS = 'system:bootstrappers';
const PROXY_ACCOUNT = 'kube-proxy';

/** The settings that a node reads from the cluster when it joins. */
export interface ClusterSettings {
  readonly network: ClusterNetwork;
  readonly registries?: RegistryOptions | undefined;
}

/**
 * The data of the `NETWORK` ConfigMap. The containerd configuration is left out, because it refers to one host's programs. The
 * registry credentials are in the Secret `CREDENTIALS`.
 */
function encodeSettings({ network, registries = {} }: ClusterSettings): Readonly<Record<string, string>> {
  const { cni, ...ranges } = network;
  return {
    ...ranges,
    ...(cni && { cni }),
    registries: JSON.stringify({ ...registries, containerdConfig: undefined, credentials: undefined }),
  };
}

const encodeCredentials = ({
  registries: { credentials } = {},
}: ClusterSettings): Readonly<Record<string, string>> => ({
  registries: Buffer.from(JSON.stringify({ credentials })).toString('base64'),
});

/** @param secret the data of the Secret `CREDENTIALS` */
export function decodeSettings(
  { registries = '{}', ...network }: Readonly<Record<string, string>>,
  secret: Readonly<Record<string, string>> = {},
): ClusterSettings {
  const parse = (text: string): RegistryOptions => JSON.parse(text || '{}') as RegistryOptions;
  const credentials = parse(Buffer.from(secret['registries'] ?? '', 'base64').toString());
  return { network: network as ClusterNetwork, registries: { ...parse(registries), ...credentials } };
}

/** A bootstrap token, written as `ID.SECRET`. */
export interface JoinToken {
  readonly id: string;
  readonly secret: string;
}

type Named = { readonly metadata: { readonly name: string } };

export interface ManagedObject<T extends KubeObject = KubeObject> {
  readonly resource: Resource<T>;
  readonly object: T & Named;
}

const managed = <T extends KubeObject>(
  resource: Resource<T>,
  object: Omit<T, 'apiVersion' | 'kind'> & Named,
): ManagedObject => ({
  resource,
  object: { apiVersion: apiVersionOf(resource), kind: resource.kind, ...object },
});

export const group = (name: string) => ({ kind: 'Group', name, apiGroup: 'rbac.authorization.k8s.io' });
export const user = (name: string) => ({ ...group(name), kind: 'User' });
const roleRef = (kind: 'Role' | 'ClusterRole', name: string) => ({ kind, name, apiGroup: 'rbac.authorization.k8s.io' });

/** A Role and RoleBinding that let `subject` get the named objects. */
export function grant(
  metadata: { readonly namespace: string; readonly name: string },
  subject: ReturnType<typeof group>,
  resources: Readonly<Record<string, string>>,
): readonly ManagedObject[] {
  const rules = Object.entries(resources).map(([resource, only]) => ({
    apiGroups: [''],
    resources: [resource],
    resourceNames: [only],
    verbs: ['get'],
  }));
  return [
    managed(roles, { metadata, rules }),
    managed(roleBindings, { metadata, roleRef: roleRef('Role', metadata.name), subjects: [subject] }),
  ];
}

const grantToAll = (name: string, role: string, subject: ReturnType<typeof group> | object): ManagedObject =>
  managed(clusterRoleBindings, {
    metadata: { name: `naru:${name}` },
    roleRef: roleRef('ClusterRole', role),
    subjects: [subject as ReturnType<typeof group>],
  });

/** All objects except the token Secrets. `kubeconfig` holds the server URL and CA, and no credentials. */
export function clusterObjects(settings: ClusterSettings, kubeconfig: string): readonly ManagedObject[] {
  const proxy = { kind: 'ServiceAccount', name: PROXY_ACCOUNT, namespace: PROXY_TOKEN.namespace };
  const requests = 'system:certificates.k8s.io:certificatesigningrequests';
  return [
    managed(configMaps, { metadata: INFO, data: { kubeconfig } }),
    ...grant({ ...INFO, name: 'naru:cluster-info' }, group('system:unauthenticated'), { configmaps: INFO.name }),
    managed(configMaps, { metadata: NETWORK, data: encodeSettings(settings) }),
    ...grant({ ...NETWORK, name: 'naru:join' }, group(BOOTSTRAPPERS), {
      configmaps: NETWORK.name,
      secrets: PROXY_TOKEN.name,
    }),
    managed(secrets, { metadata: CREDENTIALS, data: encodeCredentials(settings) }),
    ...grant(CREDENTIALS, group(BOOTSTRAPPERS), { secrets: CREDENTIALS.name }),
    // TLS bootstrapping: kubelets may request certificates with a token, and renew them with their current certificate.
    grantToAll('node-bootstrapper', 'system:node-bootstrapper', group(BOOTSTRAPPERS)),
    grantToAll('node-client', `${requests}:nodeclient`, group(BOOTSTRAPPERS)),
    grantToAll('node-client-renewal', `${requests}:selfnodeclient`, group('system:nodes')),
    managed(clusterRoles, {
      metadata: { name: 'naru:node-server' },
      rules: [
        {
          apiGroups: ['certificates.k8s.io'],
          resources: ['certificatesigningrequests/selfnodeserver'],
          verbs: ['create'],
        },
      ],
    }),
    grantToAll('node-server', 'naru:node-server', group('system:nodes')),
    // The kube-proxies of all joined nodes share one ServiceAccount.
    managed(serviceAccounts, { metadata: { name: PROXY_ACCOUNT, namespace: PROXY_TOKEN.namespace } }),
    managed(secrets, {
      metadata: { ...PROXY_TOKEN, annotations: { [wellKnownAnnotations.serviceAccountName]: PROXY_ACCOUNT } },
      type: secretTypes.serviceAccountToken,
    }),
    grantToAll('node-proxier', 'system:node-proxier', proxy),
    grantToAll('network-policy', 'system:network-policy', proxy),
  ];
}

/** The Secret that defines a bootstrap token, valid until `expiration`. */
export function tokenSecret({ id, secret }: JoinToken, expiration: string): Secret {
  return {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: `bootstrap-token-${id}`, namespace: TOKEN_NAMESPACE },
    type: secretTypes.bootstrapToken,
    stringData: {
      'token-id': id,
      'token-secret': secret,
      expiration,
      'usage-bootstrap-authentication': 'true',
      'usage-bootstrap-signing': 'true',
    },
  };
}
