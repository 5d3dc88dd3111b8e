/**
 * The names of everything that naru, in any release, creates in a data directory. `naru reset` deletes these and nothing else, so a new
 * file needs an entry here, and a top-level one also in `GITIGNORE`. Pure.
 */

/**
 * Entries of a directory. A key is a regular expression for the whole name.
 * - `file`: also matches the temporary file of an atomic write.
 * - `tree`: a directory with all its content. A mount in it is the user's.
 * - `tree-with-mounts`: the same, but the mounts below it are naru's or its pods'.
 * - `volume`: a tree with the user's data, which is deleted only on request.
 * - `volume-if-used`: the same, unless it holds only directories.
 * - a nested layout: a directory that may also hold the user's files.
 */
export interface Layout {
  readonly [pattern: string]: Entry;
}
export type Entry = 'file' | 'tree' | 'tree-with-mounts' | 'volume' | 'volume-if-used' | Layout;

/** The directory name of a provisioned volume. Any other name beside it, such as that of a copy, is the user's. */
export const VOLUME_NAME = 'pvc-[\\w-]+';

const volumes: Layout = {
  'local-volumes': { [VOLUME_NAME]: 'volume', [`\\.restoring-${VOLUME_NAME}`]: 'tree' },
  'host-paths': 'volume-if-used',
};

/** The files that a reset leaves for a later one with --volumes. */
export const keptVolumes: Layout = { 'node(-\\d+)?': volumes };

const kubeletRoot: Layout = {
  'eviction\\.reserve': 'file',
  'pods|plugins|runtime': 'tree-with-mounts',
  'backup-cache|backup-holds|container-logs|device-plugins|dra|image-pulls|network|pki|plugins_registry|pod-logs':
    'tree',
  ...volumes,
};

const containerd: Layout = {
  root: 'tree-with-mounts',
  'addresses|cni|cni-bin|cni-installed': 'tree',
  'config\\.toml|cni\\.template': 'file',
};

const logsOf = (processes: string): Layout => ({ [`(supervisor|${processes})\\.log(\\.1)?`]: 'file' });
const keyPairs = (names: string): Layout => ({ [`(${names})\\.(crt|key)`]: 'file' });
const replacedKeys: Layout = { '(ca|front-proxy-ca|sa)\\.(crt|key|pub)\\.before-restore(-\\d+)?': 'file' };
const supervisor: Layout = { 'processes\\.json|naru\\.(sock|reserve)': 'file' };
const CLIENTS = 'controller-manager|scheduler|cluster-dns|ingress|metrics-server|hollow-nodes|kubelet-\\d+';

export const layouts = {
  cluster: {
    ...supervisor,
    '(cluster|machines)\\.json(\\.last-good)?|(admin|monitoring)\\.pem|(api|store)-servers': 'file',
    [`(admin|dashboard|monitoring|kube-proxy|${CLIENTS})\\.kubeconfig`]: 'file',
    logs: logsOf(`${CLIENTS}|(kv|apiserver|containerd|kube-proxy)-\\d+|kube-proxy-host|compact`),
    pki: {
      ...keyPairs(
        'ca|front-proxy-(ca|client)|apiserver(-etcd-client|-kubelet-client)?|metrics-server|ingress|hollow-nodes|kubelet-\\d+',
      ),
      'sa\\.(key|pub)': 'file',
      ...replacedKeys,
      etcd: { ...keyPairs('ca|kv-\\d+|external-(ca|client)'), ...replacedKeys },
    },
    store: { 'state|restoring|kv-\\d+\\.(empty|prepared|replacement)': 'file' },
    'kv-\\d+(\\.(before-restore(-\\d+)?|interrupted-restore|restoring))?': {
      'member(\\.restoring|\\.replaced-\\w+)?': 'tree',
    },
    'cluster\\.json\\.before-restore(-\\d+)?': 'file',
    'backup-cache|rootlesskit-state|restored-files': 'tree',
    '(agreement|backups|kubeconfig-merges|node-removals|notifications)\\.json': 'file',
    // The finished backups are not listed, so they survive a reset.
    backups: { '\\.unfinished-[\\da-f]+-\\d+': 'tree' },
    'node-\\d+': kubeletRoot,
    'containerd-\\d+': containerd,
  },
  'joined-node': {
    ...supervisor,
    'node\\.json(\\.last-good)?|(bootstrap|kubelet|kube-proxy)\\.kubeconfig|api-servers': 'file',
    logs: logsOf('containerd|kubelet|kube-proxy'),
    pki: { 'ca\\.crt': 'file' },
    node: kubeletRoot,
    containerd,
  },
} as const satisfies Record<string, Layout>;

export type DataDirKind = keyof typeof layouts;

/** Hides naru's files from Git. It names them, because the directory may also hold files that the user wants to commit. */
export const GITIGNORE = `# Written by naru. These files hold a cluster's keys and data.
/.gitignore
*.key
/*.kubeconfig*
/admin.pem*
/agreement.json*
/api-servers*
/backup-cache/
/backups*
/cluster.json*
/containerd/
/containerd-[0-9]*
/docker.json*
/images.tar
/kubeconfig-merges.json*
/kv-[0-9]*
/logs/
/machines.json*
/monitoring.pem*
/naru.reserve
/node/
/node-[0-9]*
/node-removals.json*
/node.json*
/notifications.json*
/ownership.json*
/pki/
/processes.json*
/restored-files/
/rootlesskit-state/
/store/
/store-servers*
`;

/** Looks up a file name in a layout; undefined if naru creates no such entry. */
export function entryOf(layout: Layout, name: string): Entry | undefined {
  return Object.entries(layout).find(([pattern, entry]) =>
    // Safe regex: the patterns are those above, and a file name has at most 255 bytes.
    new RegExp(`^(${pattern})${entry === 'file' ? '((\\.\\d+)?\\.tmp)?' : ''}$`, 'u').test(name),
  )?.[1];
}

/** File names under the data dir. */
export const files = {
  pki: 'pki',
  adminKubeconfig: 'admin.kubeconfig',
  adminPem: 'admin.pem',
  monitoringPem: 'monitoring.pem',
  dashboardKubeconfig: 'dashboard.kubeconfig',
  logs: 'logs',
  /** restic's cache and temporary files. */
  backupCache: 'backup-cache',
  processes: 'processes.json',
  cluster: 'cluster.json',
  joinedNode: 'node.json',
  machines: 'machines.json',
  agreement: 'agreement.json',
  /** The user's kubeconfigs into which the cluster was merged. */
  merges: 'kubeconfig-merges.json',
  nodeRemovals: 'node-removals.json',
  notifications: 'notifications.json',
  /** The URLs of the API servers on all machines, one per line. */
  apiServers: 'api-servers',
  /** The client URLs of the store on all machines, one per line. */
  storeServers: 'store-servers',
  /** Marks the volume of a Compose cluster, and records whether its nodes run images or processes. */
  composeNodes: 'compose-nodes',
  /** The --ip-family of a Compose cluster. The nodes have a copy beside their token. */
  composeIpFamily: 'compose-ip-family',
} as const;

export const optionsFiles = { cluster: files.cluster, 'joined-node': files.joinedNode } as const;

/** The start command for each kind of data directory. */
export const startCommands = { cluster: ['up', '--existing'], 'joined-node': ['join'] } as const;

/** The CAs, and all files in `pki` that identify a cluster. */
export const authorities = ['ca', 'etcd/ca', 'front-proxy-ca'] as const;
export const keyFiles: readonly string[] = [
  ...authorities.flatMap((name) => [`${name}.key`, `${name}.crt`]),
  'sa.key',
  'sa.pub',
];
