/** The options of a cluster, as cluster.json has them, and their flags. Pure. */
import { isIP, isIPv4 } from 'node:net';
import { join } from 'node:path';
import {
  ADDON_LIST,
  addonRoles,
  HOLLOW_NODES_MAX,
  isAddon,
  isDns1123Subdomain,
  isWildcardDns1123Subdomain,
  NODE_GROUP_SEPARATOR,
  NODE_GROUP_SYNTAX,
  parseCidr,
  parseIp,
  parseNodeGroup,
} from '@naru/api';
import type { FlagDefinition } from '@naru/component';
import { ipFamilyModes } from '@naru/embedded/cluster-defaults';
import { canonicalHostPath, isSystemPath } from '@naru/node/host-paths';
import type { MachineList } from './machines.ts';
import type { Role } from './process-spec.ts';

export const containerRuntimes = ['process', 'hollow', 'containerd', 'remote'] as const;

export const cniModes = ['bridge', 'none'] as const;

/** An external etcd, which naru does not manage. The paths of the TLS files are absolute. */
export interface EtcdOptions {
  readonly servers: readonly string[];
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

export interface RegistryCredential {
  readonly registry: string;
  readonly username: string;
  readonly password: string;
  readonly identityToken: string;
}

/** A registry is named as in an image reference: `HOST` or `HOST:PORT`. */
export interface RegistryOptions {
  /** Tried in order, before the registry itself. */
  readonly mirrors?: readonly { readonly registry: string; readonly url: string }[];
  /** Registries and mirrors that may use plain HTTP or an unverified certificate. */
  readonly insecure?: readonly string[];
  readonly cas?: readonly { readonly registry: string; readonly pem: string }[];
  /** For registries and mirrors. They must never be printed. */
  readonly credentials?: readonly RegistryCredential[];
  /** TOML to merge into containerd's configuration. */
  readonly containerdConfig?: string;
}

/** The values that the user has chosen. The others follow the defaults of the running release. */
export interface BackupOptions {
  /** 0 turns scheduled backups off. */
  readonly intervalMs?: number | undefined;
  /** How many scheduled backups to keep. */
  readonly retention?: number | undefined;
  /** An absolute path. */
  readonly dir?: string | undefined;
  readonly repository?: string | undefined;
  readonly credentials?: string | undefined;
}

export interface RepositoryOptions {
  /** As restic names it. A directory is an absolute path. */
  readonly repository: string;
  /** The absolute path of the file with its password. */
  readonly credentials: string;
}

/** The address ranges of nodes that run images, as dual-stack lists. A family that is left out has the range of the port base. */
export type AddressRanges = Pick<RowOptions, 'podCidr' | 'serviceCidr' | 'loadBalancerCidr' | 'nodeCidr'>;

/**
 * The options that mean the same for each kind of machine. Those that select the kind are in `machine/saved-options.ts`. An option that
 * has a row in `optionFlags` appears here only to narrow its type.
 */
export interface ClusterOptions extends Omit<RowOptions, 'runtime' | 'hostNode'> {
  /** An absolute path. Holds certificates, kubeconfigs, logs, the store's data and the nodes' state. */
  readonly dataDir: string;
  readonly portBase: number;
  /** The number of store members, 1 to 9. */
  readonly kv: number;
  /** An external etcd to use instead of the built-in store. */
  readonly etcd?: EtcdOptions | undefined;
  /** The number of API servers. They share one port. */
  readonly apiservers: number;
  readonly nodes: number;
  /** The IP families of pods and Services. In `dual`, IPv4 is the primary one. Default: `ipv4`. */
  readonly ipFamily?: 'ipv4' | 'ipv6' | 'dual' | undefined;
  /** In a cluster with IPv6, this host's IPv6 address on the network of `listen`. It is detected at each start. */
  readonly listenIpv6?: string | undefined;
  /** Whether hosts on the network of the `listen` address may join as nodes. */
  readonly joinable?: boolean | undefined;
  /** With `none`, the user's network plugin connects the pods. Default: `bridge`. */
  readonly cni?: 'bridge' | 'none' | undefined;
  readonly registries?: RegistryOptions | undefined;
  readonly backups?: BackupOptions | undefined;
  /** Flags that add to or override the components' defaults, as `ROLE.FLAG=VALUE`. */
  readonly extraConfig?: readonly string[] | undefined;
  /** Set once the control plane is open to other machines. Saved in a file of its own, which the supervisor keeps current. */
  readonly machines?: MachineList | undefined;
  /** Set at each start of a cluster that cannot run or pull images, and never saved: what the user can do about it. */
  readonly imageAdvice?: string | undefined;
}

/** The runtime is that of a directory without options. A new cluster chooses its own. */
export const defaultOptions = { portBase: 6440, kv: 3, apiservers: 2, nodes: 2, runtime: 'process' } as const;

export interface BackupSettings {
  readonly intervalMs: number;
  readonly retention: number;
  readonly dir: string;
  readonly target?: RepositoryOptions;
}

/** The interval and the retention are k3s's. */
const backupDefaults = { intervalMs: 12 * 3_600_000, retention: 5 } as const;

export function backupSettings({
  dataDir,
  backups = {},
}: {
  readonly dataDir: string;
  readonly backups?: BackupOptions | undefined;
}): BackupSettings {
  const {
    intervalMs = backupDefaults.intervalMs,
    retention = backupDefaults.retention,
    dir = join(dataDir, 'backups'),
    repository,
    credentials,
  } = backups;
  const hasTarget = repository !== undefined && credentials !== undefined;
  return { intervalMs, retention, dir, ...(hasTarget && { target: { repository, credentials } }) };
}

/** kubeadm's rule for a name in a certificate. */
const isCertificateName = (value: string): boolean =>
  isIP(value) !== 0 || [isDns1123Subdomain, isWildcardDns1123Subdomain].some((rule) => rule(value).length === 0);

/** A list is saved as one text, and a duration in milliseconds. */
type SavedTypes = { string: string; list: string; integer: number; duration: number; boolean: boolean };

interface OptionFlag {
  /** The field of `ClusterOptions` and of the saved file. */
  readonly option: string;
  readonly type: keyof SavedTypes;
  readonly values?: readonly string[];
  /** The value that means the same as none, and is not saved. */
  readonly defaultValue?: string;
  /** The component flag that gets the value. `naru join` and Compose then have the option too. */
  readonly passTo?: `${Exclude<Role, 'containerd'>}.${string}`;
  /** Whether Compose has a variable for the option. Default: if it has a `passTo`. */
  readonly hasVariable?: boolean;
  /** The separator of the saved elements of a list. Default: a comma. */
  readonly savedSeparator?: string;
  /** The option cannot be changed after the cluster is created. */
  readonly isFixed?: true;
  /** A machine that joins the control plane copies the option. */
  readonly isShared?: true;
  /** @returns the error message for an invalid value or list element */
  readonly check?: (value: string) => string | undefined;
}

/** The flags of `naru up` that set one option each. See "Add an option" in CONTRIBUTING.md. */
export const optionFlags = {
  nodes: {
    option: 'nodes',
    type: 'integer',
    min: 0,
    max: HOLLOW_NODES_MAX,
    description:
      'Number of nodes. Lowering it drains and removes the last ones. More than 500 must be hollow, and share one process. (default 2, or 0 in a hollow cluster with --node-group)',
  },
  'node-group': {
    option: 'nodeGroups',
    type: 'list',
    separator: NODE_GROUP_SEPARATOR,
    savedSeparator: NODE_GROUP_SEPARATOR,
    check(value) {
      const group = parseNodeGroup(value);
      return typeof group === 'string' ? group : undefined;
    },
    description: `More hollow nodes: ${NODE_GROUP_SYNTAX}. Repeatable; replaces the saved groups. All nodes then share one process. With --runtime containerd, count=0 enables autoscaled nodes.`,
  },
  'host-node': {
    option: 'hostNode',
    isFixed: true,
    isShared: true,
    type: 'boolean',
    description:
      "Make this host the only node, with a containerd of its own, as on a server: hostNetwork pods, hostPorts and Services use the host's network. Requires root. The node has the --listen address, or else that of the default route.",
  },
  compact: {
    option: 'compact',
    type: 'boolean',
    description:
      'Run one store member, one API server and the other components in one process, to save memory and CPU.',
  },
  kv: {
    option: 'kv',
    isFixed: true,
    type: 'integer',
    min: 1,
    max: 9,
    description: 'Number of store members, 1 to 9. (default 3)',
  },
  apiservers: {
    option: 'apiservers',
    type: 'integer',
    min: 1,
    max: 16,
    description: 'Number of API servers. They share one port. (default 2, or 1 on macOS)',
  },
  'port-base': {
    option: 'portBase',
    isFixed: true,
    isShared: true,
    type: 'integer',
    min: 1024,
    max: 65_000,
    description:
      "First port of the cluster's port range. The API server listens on this port + 3. Clusters on one host should be a multiple of 100 apart. (default 6440)",
  },
  runtime: {
    option: 'runtime',
    isFixed: true,
    type: 'string',
    values: [...containerRuntimes, 'docker'],
    description:
      'Pod runtime: process (host processes), hollow (simulated pods), containerd, docker (the cluster in one container), or remote, which --container-runtime-endpoint implies. (default containerd if it works on this host, otherwise process; hollow on macOS)',
  },
  'host-images': {
    option: 'hostImages',
    passTo: 'kubelet.host-images',
    type: 'list',
    check: (value) => (value !== '*' && value.includes('*') ? 'must be an image, or * alone' : undefined),
    description:
      'Images besides "host" whose commands process nodes run on this host, without isolation. A name without a tag matches every tag. Use * (all images) only on a disposable machine. Replaces the saved list.',
  },
  'ip-family': {
    option: 'ipFamily',
    defaultValue: 'ipv4',
    isShared: true,
    type: 'string',
    values: ipFamilyModes,
    description:
      'IP families of pods and Services: ipv4, ipv6 or dual. Process nodes support only ipv4. An existing cluster can change only from ipv4 to dual. (default ipv4)',
  },
  'cluster-cidr': {
    option: 'podCidr',
    isShared: true,
    type: 'list',
    description:
      'CIDRs of pod IPs, one per IP family, for nodes that run images. The default follows --port-base, and avoids the routes of the host. (default 10.244.0.0/16)',
  },
  'service-cidr': {
    option: 'serviceCidr',
    isShared: true,
    type: 'list',
    description: 'Like --cluster-cidr, for the cluster IPs of Services. (default 10.96.0.0/16)',
  },
  'load-balancer-cidr': {
    option: 'loadBalancerCidr',
    isShared: true,
    type: 'list',
    description: 'Like --cluster-cidr, for load balancer IPs that are not from a pool. (default 10.160.0.0/22)',
  },
  'node-cidr': {
    option: 'nodeCidr',
    isShared: true,
    type: 'list',
    description: 'Like --cluster-cidr, for the network between the host and its nodes. (default 172.30.0.0/24)',
  },
  listen: {
    option: 'listen',
    check: (value) => (isIPv4(value) ? undefined : 'must be an IPv4 address'),
    type: 'string',
    description:
      'IPv4 address on which to serve the API, the ingress and NodePorts in addition to localhost; 0.0.0.0 for all interfaces, where the ingress also serves IPv6. (default 0.0.0.0 with --host-node)',
  },
  'tls-san': {
    option: 'tlsSans',
    hasVariable: true,
    isShared: true,
    type: 'list',
    check: (value) => (isCertificateName(value) ? undefined : 'must be a lowercase DNS name or an IP address'),
    description: "More DNS names and IP addresses for the API server's certificate, such as those of a load balancer.",
  },
  'load-balancer-pool': {
    option: 'loadBalancerPool',
    isShared: true,
    type: 'list',
    description:
      'Unused addresses on the network of --listen for LoadBalancer Services, as CIDRs or FIRST-LAST. One node announces each address.',
  },
  egress: {
    option: 'egress',
    type: 'boolean',
    description:
      'Allow container nodes and their pods to reach external networks through NAT. Required to pull images. (default true if naru chooses containerd, and with --runtime docker)',
  },
  disable: {
    option: 'disabledAddons',
    passTo: 'apiserver.disable-addons',
    isShared: true,
    type: 'list',
    suggestions: Object.keys(addonRoles),
    check: (value) => (isAddon(value) ? undefined : `must be one of ${ADDON_LIST}`),
    description: `Built-in add-ons to turn off and remove, so that you can install others: ${ADDON_LIST}. Replaces the saved list.`,
  },
  cni: {
    option: 'cni',
    isFixed: true,
    defaultValue: 'bridge',
    hasVariable: true,
    isShared: true,
    type: 'string',
    values: cniModes,
    description:
      'Pod network of nodes that run images: bridge (built in), or none, with which nodes are NotReady until you install a network plugin. (default bridge)',
  },
  'ingress-proxy': {
    option: 'ingressProxy',
    passTo: 'ingress.proxy',
    defaultValue: 'built-in',
    type: 'string',
    values: ['built-in', 'nginx', 'haproxy'],
    description:
      'Proxy that carries the traffic of Ingresses and Gateways. nginx and haproxy are faster, and must be installed. (default built-in)',
  },
  'trusted-proxies': {
    option: 'trustedProxies',
    passTo: 'ingress.trusted-proxies',
    type: 'list',
    check: (value) => ((parseCidr(value) ?? parseIp(value)) ? undefined : 'must be a CIDR or an IP address'),
    description:
      "CIDRs or IP addresses of a tunnel, CDN or other proxy in front of the ingress. Their X-Forwarded-For and X-Forwarded-Proto give the client's address and scheme. Replaces the saved list. (default none)",
  },
  'private-host-path': {
    option: 'privateHostPaths',
    type: 'list',
    check(value) {
      if (!/^\/[^\n=]*$/u.test(value)) return 'must be an absolute path without "="';
      return isSystemPath(canonicalHostPath(value)) ? 'nodes need the contents of this system directory' : undefined;
    },
    description:
      "hostPath directories of which each container node gets its own, initially empty one, instead of the host's. Replaces the saved list.",
  },
  'local-volume-dir': {
    option: 'localVolumeDir',
    passTo: 'kubelet.local-volume-dir',
    hasVariable: false,
    type: 'string',
    check: (value) => (value.startsWith('/') ? undefined : 'must be an absolute path'),
    description:
      'Existing directory, such as the mount point of a second disk, for new volumes of the default StorageClass. naru uses only its subdirectory naru-volumes. (default in the data directory)',
  },
  notify: {
    option: 'notifyUrl',
    type: 'string',
    description:
      'URL of an ntfy topic or a chat webhook, or a file that contains it. Each fault and warning of `naru status` is posted there when it appears, and when it ends.',
  },
  'node-capacity': {
    option: 'nodeCapacity',
    passTo: 'kubelet.node-capacity',
    type: 'list',
    description: 'Capacity that each node reports, for example cpu=4,memory=8Gi,pods=110.',
  },
  'legacy-tokens': {
    option: 'legacyTokens',
    hasVariable: true,
    isShared: true,
    type: 'boolean',
    description: 'Create a token Secret for each ServiceAccount, as Kubernetes did before 1.24.',
  },
  'certificate-validity-period': {
    option: 'certificateValidityMs',
    hasVariable: true,
    isShared: true,
    type: 'duration',
    min: 30_000,
    description: 'Validity period of all certificates except the CAs. (default 8760h)',
  },
} as const satisfies Record<string, FlagDefinition & OptionFlag>;

type Rows = typeof optionFlags;

export type RowOptions = { readonly [R in Rows[keyof Rows] as R['option']]?: SavedTypes[R['type']] | undefined };

type NodeRow = Extract<Rows[keyof Rows], { passTo: `${'kubelet' | 'kube-proxy'}.${string}` }>;

export type NodeOptions = Pick<RowOptions, NodeRow['option']>;

export type OptionRow = OptionFlag & { readonly flag: keyof Rows; readonly option: keyof RowOptions };

export const optionTable = Object.entries(optionFlags).map(([flag, row]) => ({ flag, ...row }) as OptionRow);

/** The options that a command line gives. An empty text removes an option. */
export type ChosenOptions = Optional<Omit<ClusterOptions, 'dataDir'>> & {
  readonly runtime?: (typeof containerRuntimes)[number] | undefined;
  readonly hostNode?: boolean | undefined;
};

export type Optional<T> = { readonly [K in keyof T]?: T[K] | undefined };
