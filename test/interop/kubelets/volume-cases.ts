// Pods with volumes, for the kubelet differential test.
import type { Container, PersistentVolume, PodSpec, Volume } from '@naru/api';
import { CSI_DRIVER } from './csi-driver.ts';
import { shellFunctions, type KubeletCase, type Step } from './kubelet-case.ts';
import { IMAGE } from './kubelet-cluster.ts';

type Mount = NonNullable<Container['volumeMounts']>[number];
type Volumes = Readonly<Record<string, Omit<Volume, 'name'>>>;

const TOKEN = '/var/run/secrets/kubernetes.io/serviceaccount';
/** Ends a script that keeps its pod running. */
const STAY = 'echo ready; exec sleep 1000';
const waitFor = (condition: string): string => `until ${condition}; do sleep 1; done`;

function container(name: string, script: string, volumeMounts: readonly Mount[]): Container {
  return {
    name,
    image: IMAGE,
    command: ['sh', '-c', `exec 2>&1${shellFunctions}${script}`],
    volumeMounts: [...volumeMounts],
  };
}

const named = (volumes: Volumes): Volume[] => Object.entries(volumes).map(([name, source]) => ({ name, ...source }));

/** One container runs `script`. By default it mounts each volume at /v/NAME. */
function pod(volumes: Volumes, script: string, more: Partial<PodSpec> & { mounts?: readonly Mount[] } = {}): PodSpec {
  const { mounts = Object.keys(volumes).map((name) => ({ name, mountPath: `/v/${name}` })), ...spec } = more;
  return { volumes: named(volumes), containers: [container('c', script, mounts)], ...spec };
}

const claimed = (claimName: string): Volumes[string] => ({ persistentVolumeClaim: { claimName } });
const local = (claim: string, path: string, more: PersistentVolume['spec'] = {}): Step => ({
  claim,
  volume: { local: { path: `$HOST/${path}` }, ...more },
});
const csi = (claim: string, { mode, fsType }: { mode: string; fsType: string }): Step => ({
  claim,
  volume: {
    accessModes: [mode],
    csi: { driver: CSI_DRIVER, volumeHandle: claim, fsType, volumeAttributes: { path: `$HOST/${claim}` } },
  },
});
const hostPath = (path: string, type = ''): Volumes[string] => ({ hostPath: { path: `$HOST/${path}`, type } });

/** Every kind of volume that the kubelet creates, and subPaths of them. */
function ownVolumes(name: string, securityContext: NonNullable<PodSpec['securityContext']>): readonly Step[] {
  const items = [
    { key: 'a', path: 'deep/er/a' },
    { key: 'a', path: './private', mode: 0o400 },
  ];
  const podName = { path: 'name', fieldRef: { fieldPath: 'metadata.name' } };
  const sources = [
    { configMap: { name, items } },
    { secret: { name } },
    { downwardAPI: { items: [podName] } },
    { serviceAccountToken: { path: 'token' } },
  ];
  const volumes: Volumes = {
    disk: { emptyDir: {} },
    memory: { emptyDir: { medium: 'Memory' } },
    sized: { emptyDir: { medium: 'Memory', sizeLimit: '8Mi' } },
    config: { configMap: { name } },
    items: { configMap: { name, items, defaultMode: 0o755 } },
    optional: { configMap: { name: 'absent', optional: true } },
    secret: { secret: { secretName: name, defaultMode: 0o400 } },
    downward: { downwardAPI: { items: [podName] } },
    projected: { projected: { sources, defaultMode: 0o440 } },
  };
  const mounts = [
    ...Object.keys(volumes).map((each) => ({ name: each, mountPath: `/v/${each}` })),
    { name: 'disk', mountPath: '/v/sub-new', subPath: 'new' },
    { name: 'disk', mountPath: '/v/sub-nested', subPath: 'a/b/c/', readOnly: true },
    { name: 'memory', mountPath: '/v/sub-memory', subPath: 'new' },
    { name: 'config', mountPath: '/v/sub-file', subPath: 'a' },
    { name: 'config', mountPath: '/v/sub-missing-key', subPath: 'missing' },
    { name: 'items', mountPath: '/v/sub-directory', subPath: 'deep' },
    { name: 'secret', mountPath: '/v/sub-secret', subPath: 'key' },
  ];
  const script = `show /v/* ${TOKEN}; writes /v/* ${TOKEN}; cat /v/sub-file`;
  const spec = pod(volumes, script, { mounts, securityContext, automountServiceAccountToken: true });
  return [
    { configMap: name, data: { a: 'one\n' } },
    { secret: name, stringData: { key: 'made-up' } },
    { pod: name, spec, until: 'ends' },
  ];
}

/** Since Kubernetes 1.36, a token's link belongs to the pod's user. */
const tokenLinkOwner = /\d+(?=:\d+ symbolic link \S+\/token\b)/gu;

const ownVolumeCases: readonly KubeletCase[] = [
  { name: 'volumes of a root pod', steps: ownVolumes('root', {}), expected: /mount \/v\/secret ro\S* tmpfs/u },
  {
    name: 'volumes of a non-root pod',
    steps: ownVolumes('user', { runAsUser: 1000 }),
    varying: tokenLinkOwner,
    expected: /c: writable \/v\/sub-new/u,
  },
  {
    name: 'volumes of a root pod with fsGroup',
    steps: ownVolumes('group', { fsGroup: 2000 }),
    expected: /2777 0:2000 directory \/v\/disk$/mu,
  },
  {
    name: 'volumes of a non-root pod with fsGroup',
    steps: ownVolumes('user-group', { runAsUser: 1000, fsGroup: 2000 }),
    varying: tokenLinkOwner,
    expected: /640 1000:2000 regular file \S+\/token$/mu,
  },
  {
    name: "the pod's memory limit bounds its tmpfs volumes",
    steps: [
      { secret: 'limited', stringData: { key: 'made-up' } },
      {
        pod: 'limited',
        spec: {
          volumes: named({
            memory: { emptyDir: { medium: 'Memory', sizeLimit: '1Gi' } },
            secret: { secret: { secretName: 'limited' } },
          }),
          containers: [
            {
              ...container('c', 'mounts /v', [
                { name: 'memory', mountPath: '/v/memory' },
                { name: 'secret', mountPath: '/v/secret' },
              ]),
              resources: { limits: { memory: '64Mi' } },
            },
          ],
        },
        until: 'ends',
      },
    ],
    expected: /size=65536k/u,
  },
  {
    name: 'missing objects and keys',
    steps: [
      { configMap: 'keys', data: { a: 'one' } },
      { secret: 'keys', stringData: { a: 'one' } },
      {
        pod: 'missing-objects',
        spec: pod(
          {
            config: { configMap: { name: 'absent' } },
            secret: { secret: { secretName: 'absent' } },
            projected: { projected: { sources: [{ secret: { name: 'absent' } }] } },
            'config-key': { configMap: { name: 'keys', items: [{ key: 'b', path: 'b' }] } },
            'secret-key': { secret: { secretName: 'keys', items: [{ key: 'b', path: 'b' }] } },
          },
          'true',
        ),
        until: { failedMounts: 5 },
      },
    ],
    expected: /configmap "absent" not found/u,
  },
  {
    name: 'volumes mounted inside a ConfigMap survive its update',
    steps: [
      { host: 'mkdir data' },
      local('nested', 'data'),
      { configMap: 'nested', data: { a: 'one', old: 'one' } },
      { secret: 'nested', stringData: { key: 'made-up' } },
      {
        pod: 'nested',
        spec: pod(
          {
            config: { configMap: { name: 'nested' } },
            tls: { secret: { secretName: 'nested' } },
            scratch: { emptyDir: {} },
            data: claimed('nested'),
          },
          `touch /app/data/before /app/var/scratch/before; show /app; echo ready
          ${waitFor('[ -e /app/new ] && [ ! -L /app/old ] && [ $(ls -d /app/..2* | wc -l) = 1 ]')}
          touch /app/data/after; show /app; cat /app/a /pinned`,
          {
            securityContext: { fsGroup: 2000 },
            mounts: [
              { name: 'data', mountPath: '/app/data' },
              { name: 'config', mountPath: '/app' },
              { name: 'tls', mountPath: '/app/tls' },
              { name: 'scratch', mountPath: '/app/var/scratch' },
              { name: 'scratch', mountPath: '/app/tls/inner', subPath: 'inner' },
              { name: 'config', mountPath: '/pinned', subPath: 'a' },
            ],
          },
        ),
        until: 'runs',
      },
      { configMap: 'nested', data: { a: 'two', new: 'two' } },
      { pod: 'nested', until: 'ends' },
      { delete: 'nested' },
      { host: 'ls data' },
    ],
    expected: /c: twoone\nhost: after\nhost: before$/u,
  },
  {
    name: 'the mount point inside a ConfigMap is a directory, so a file cannot be mounted there',
    steps: [
      { configMap: 'nested-file', data: { a: 'one' } },
      {
        pod: 'nested-file',
        spec: pod({ config: { configMap: { name: 'nested-file' } } }, 'true', {
          mounts: [
            { name: 'config', mountPath: '/app' },
            { name: 'config', mountPath: '/app/file', subPath: 'a' },
          ],
        }),
        until: 'ends',
      },
    ],
    expected: /terminated StartError 128/u,
  },
];

const subPathOf = (name: string, mount: Omit<Mount, 'name' | 'mountPath'>): Container => ({
  ...container(name, 'show /d', [{ name: 'v', mountPath: '/d', ...mount }]),
  env: [
    { name: 'UP', value: '..' },
    { name: 'ABSOLUTE', value: '/etc' },
    { name: 'PART', value: 'part' },
  ],
});

const propagations = ['None', 'HostToContainer', 'Bidirectional'];

/**
 * Each container mounts its own subPath of a hostPath volume, with one kind of propagation. While they run, the host mounts a tmpfs at
 * `path` of each subPath. Each container then records what it sees, and ends with `exit`.
 */
function hostMounts(name: string, { path, exit }: { path: string; exit: string }): readonly Step[] {
  const containers = propagations.map((mountPropagation) => {
    const script = `P=${mountPropagation}; echo ready; ${waitFor('[ -e /state/mounted ]')}
      echo $P $(find /d -name photo) >>/state/$P; ${exit}`;
    const mounts = [
      { name: 'v', mountPath: '/d', subPath: mountPropagation, mountPropagation },
      { name: 'state', mountPath: '/state' },
    ];
    const securityContext = { privileged: mountPropagation === 'Bidirectional' };
    return Object.assign(container(mountPropagation.toLowerCase(), script, mounts), { securityContext });
  });
  const volumes = named({ v: hostPath('disk'), state: hostPath('state') });
  const each = `for p in ${propagations.join(' ')}; do`;
  return [
    { host: `mkdir state; ${each} mkdir -p disk/$p/usb; done` },
    { pod: name, spec: { restartPolicy: 'OnFailure', volumes, containers }, until: 'runs' },
    { host: `${each} mount -t tmpfs tmpfs disk/$p/${path}; touch disk/$p/${path}/photo; done; touch state/mounted` },
  ];
}

const hostMountStays = (name: string, path: string): KubeletCase => ({
  name: `a host mount at ${path} of a subPath survives a container restart and the pod's deletion`,
  differs: "Kubernetes' kubelet unmounts the host's file system together with the subPath.",
  steps: [
    ...hostMounts(name, { path, exit: '[ -e /state/$P.restarted ] || { touch /state/$P.restarted; exit 1; }' }),
    { pod: name, until: 'ends' },
    { delete: name },
    { host: 'find disk -name photo | wc -l' },
  ],
  expected: /(?:1 restarts: terminated Completed.*){3}host: 3$/su,
});

const subPathCases: readonly KubeletCase[] = [
  {
    name: 'subPaths that cannot be mounted',
    steps: [
      { host: 'mkdir v outside; cd v; touch file; ln -s nowhere dangling; ln -s ../outside out; ln -s loop loop' },
      {
        pod: 'bad-subpaths',
        spec: {
          volumes: named({ v: hostPath('v') }),
          containers: [
            subPathOf('dangling', { subPath: 'dangling' }),
            subPathOf('below-dangling', { subPath: 'dangling/new' }),
            subPathOf('escaping', { subPath: 'out' }),
            subPathOf('below-escaping', { subPath: 'out/new' }),
            subPathOf('below-file', { subPath: 'file/new' }),
            subPathOf('loop', { subPath: 'loop' }),
            subPathOf('backstep', { subPathExpr: '$(UP)/outside' }),
            subPathOf('absolute', { subPathExpr: '$(ABSOLUTE)' }),
            subPathOf('unset', { subPathExpr: '$(B)/$(A)' }),
          ],
        },
        until: 'waits',
      },
      { host: 'files v outside' },
    ],
    expected: /failed to create subPath directory for volumeMount "v" of container "dangling"/u,
  },
  {
    name: 'subPaths of a host directory',
    steps: [
      { host: 'mkdir -p v/real; chmod 1775 v; cd v; echo 1 >file; ln -s real link; ln -s $HOST/v/real absolute' },
      {
        pod: 'subpaths',
        spec: {
          volumes: named({ v: hostPath('v') }),
          containers: [
            subPathOf('expression', { subPathExpr: 'new/$(PART)' }),
            container('c', 'mounts /d; ls -d /d/*', [
              { name: 'v', mountPath: '/d/file', subPath: 'file' },
              { name: 'v', mountPath: '/d/link', subPath: 'link/new' },
              { name: 'v', mountPath: '/d/absolute', subPath: 'absolute' },
              { name: 'v', mountPath: 'd/dot', subPath: '.' },
            ]),
          ],
        },
        until: 'ends',
      },
      { delete: 'subpaths' },
      { host: 'files v' },
    ],
    expected: /host: 1775 0:0 directory \S*v\/new\/part/u,
  },
  {
    name: 'mountPropagation of a subPath',
    steps: [
      ...hostMounts('propagation', { path: 'usb', exit: 'exec sleep 1000' }),
      { host: `for i in $(seq 600); do [ $(cat state/* | wc -l) = 3 ] && break; sleep 0.2; done; cat state/*` },
      { host: 'umount disk/*/usb' },
    ],
    expected: /Bidirectional \/d\/usb\/photo\nhost: HostToContainer \/d\/usb\/photo\nhost: None$/u,
  },
  hostMountStays('host-mount-below', 'usb'),
  hostMountStays('host-mount-on', '.'),
];

const hostPathCases: readonly KubeletCase[] = [
  {
    name: 'hostPath types that match, or are created',
    steps: [
      { host: 'mkdir directory; touch file; ln -s directory link' },
      {
        pod: 'host-paths',
        spec: pod(
          {
            directory: hostPath('directory', 'Directory'),
            link: hostPath('link', 'Directory'),
            file: hostPath('file', 'File'),
            'new-directory': hostPath('new/directory', 'DirectoryOrCreate'),
            'new-file': hostPath('new-file', 'FileOrCreate'),
            unchecked: hostPath('unchecked'),
            device: { hostPath: { path: '/dev/null', type: 'CharDevice' } },
          },
          'mounts /v',
          { securityContext: { fsGroup: 2000 } },
        ),
        until: 'ends',
      },
      { host: 'files .' },
    ],
    expected: /host: 644 0:0 regular empty file \S*new-file/u,
  },
  {
    name: 'hostPath types that do not match',
    steps: [
      { host: 'mkdir directory; touch file' },
      {
        pod: 'bad-host-paths',
        spec: pod(
          {
            missing: hostPath('missing', 'Directory'),
            directory: hostPath('file', 'Directory'),
            file: hostPath('directory', 'File'),
            'new-directory': hostPath('file', 'DirectoryOrCreate'),
            'below-file': hostPath('file/new', 'DirectoryOrCreate'),
            'new-file': hostPath('directory', 'FileOrCreate'),
            'no-parent': hostPath('missing/file', 'FileOrCreate'),
            socket: hostPath('file', 'Socket'),
            block: { hostPath: { path: '/dev/null', type: 'BlockDevice' } },
          },
          'true',
        ),
        until: { failedMounts: 9 },
      },
      { host: 'files .' },
    ],
    expected: /hostPath type check failed: \$HOST\/file is not a directory/u,
  },
];

/** Creates a directory with a private file, a read-only one and a link to a file outside. */
const seed = (name: string): string =>
  `touch outside; mkdir -p ${name}/pg; (cd ${name}; touch pg/key ro; chmod 700 pg; chmod 600 pg/key; chmod 400 ro; ln -s ../outside link)`;

const claimCases: readonly KubeletCase[] = [
  {
    name: 'fsGroup is applied to a local volume only at its first mount',
    steps: [
      { host: seed('db') },
      local('db', 'db'),
      {
        pod: 'db-first',
        spec: pod({ db: claimed('db') }, `show /v/db; chmod 600 /v/db/pg/key; ${STAY}`, {
          securityContext: { fsGroup: 999 },
        }),
        until: 'runs',
      },
      {
        pod: 'db-second',
        spec: pod({ db: claimed('db') }, 'show /v/db', { securityContext: { fsGroup: 2000 } }),
        until: 'ends',
      },
      { delete: 'db-first' },
      { delete: 'db-second' },
      {
        pod: 'db-third',
        spec: pod({ db: claimed('db') }, 'show /v/db', { securityContext: { fsGroup: 3000 } }),
        until: 'ends',
      },
      { host: 'files outside' },
    ],
    expected: /pod db-second.*600 0:999 regular empty file \/v\/db\/pg\/key.*pod db-third.*660 0:3000/su,
  },
  {
    name: 'local volumes: a symlinked root, OnRootMismatch, mountOptions, readOnly',
    steps: [
      { host: ['real', 'matching', 'mismatching', 'options', 'read-only', 'host'].map(seed).join('; ') },
      { host: 'ln -s real linked; chgrp 2000 matching mismatching; chmod 2770 matching' },
      local('linked', 'linked'),
      local('matching', 'matching'),
      local('mismatching', 'mismatching'),
      local('options', 'options', { mountOptions: ['noexec', 'nosuid', 'noatime'] }),
      local('read-only', 'read-only'),
      { claim: 'host', volume: { hostPath: { path: '$HOST/host' } } },
      {
        pod: 'local-volumes',
        spec: pod(
          {
            ...Object.fromEntries(
              ['linked', 'matching', 'mismatching', 'options', 'host'].map((name) => [name, claimed(name)]),
            ),
            'read-only': { persistentVolumeClaim: { claimName: 'read-only', readOnly: true } },
          },
          'show /v/*; writes /v/*',
          { securityContext: { fsGroup: 2000, fsGroupChangePolicy: 'OnRootMismatch' } },
        ),
        until: 'ends',
      },
    ],
    expected: /2775 0:2000 directory \/v\/linked$/mu,
  },
  {
    name: 'a local volume with the mount option ro',
    steps: [
      { host: seed('ro') },
      local('ro', 'ro', { mountOptions: ['ro'] }),
      {
        pod: 'ro',
        spec: pod({ ro: claimed('ro') }, 'show /v/*; writes /v/*', {
          securityContext: { fsGroup: 2000 },
          mounts: [
            { name: 'ro', mountPath: '/v/all' },
            { name: 'ro', mountPath: '/v/part', subPath: 'pg' },
          ],
        }),
        until: 'ends',
      },
    ],
    expected: /not writable \/v\/all/u,
  },
  {
    name: 'local volumes that cannot be mounted',
    steps: [
      { host: 'mkdir elsewhere; touch file' },
      local('elsewhere', 'elsewhere', {
        nodeAffinity: {
          required: {
            nodeSelectorTerms: [
              { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: ['another'] }] },
            ],
          },
        },
      }),
      local('missing', 'missing'),
      local('file', 'file'),
      ...['elsewhere', 'missing', 'file'].map((name) => ({
        pod: `local-${name}`,
        spec: pod({ v: claimed(name) }, 'true'),
        until: { failedMounts: 1 },
      })),
    ],
    expected: /NodeAffinity check failed/u,
  },
  {
    name: 'fsGroup on CSI volumes follows the access mode and fsType',
    steps: [
      { host: ['once', 'once-pod', 'many', 'untyped'].map(seed).join('; ') },
      csi('once', { mode: 'ReadWriteOnce', fsType: 'ext4' }),
      csi('once-pod', { mode: 'ReadWriteOncePod', fsType: 'ext4' }),
      csi('many', { mode: 'ReadWriteMany', fsType: 'ext4' }),
      csi('untyped', { mode: 'ReadWriteOnce', fsType: '' }),
      {
        pod: 'csi',
        spec: pod(
          Object.fromEntries(['once', 'once-pod', 'many', 'untyped'].map((name) => [name, claimed(name)])),
          'mounts /v; writes /v/*',
          { securityContext: { runAsUser: 1000, fsGroup: 1000 } },
        ),
        until: 'ends',
      },
      { delete: 'csi' },
      { host: 'files .' },
    ],
    expected: /c: writable \/v\/once-pod/u,
  },
  {
    name: 'readOnly of a CSI PersistentVolume and of its claim',
    steps: [
      { host: ['ro-volume', 'ro-claim'].map(seed).join('; ') },
      {
        claim: 'ro-volume',
        volume: {
          csi: {
            driver: CSI_DRIVER,
            volumeHandle: 'ro-volume',
            fsType: 'ext4',
            readOnly: true,
            volumeAttributes: { path: '$HOST/ro-volume' },
          },
        },
      },
      csi('ro-claim', { mode: 'ReadWriteOnce', fsType: 'ext4' }),
      {
        pod: 'csi-read-only',
        spec: pod(
          { volume: claimed('ro-volume'), claim: { persistentVolumeClaim: { claimName: 'ro-claim', readOnly: true } } },
          'show /v/*; writes /v/*',
          { securityContext: { fsGroup: 1000 } },
        ),
        until: 'ends',
      },
    ],
    expected: /not writable \/v\/claim/u,
  },
  {
    name: 'a claim that does not exist',
    steps: [{ pod: 'no-claim', spec: pod({ v: claimed('no-claim') }, 'true'), until: { failedMounts: 1 } }],
    expected: /error processing PVC/u,
  },
  {
    name: 'a CSI volume that cannot be staged',
    steps: [
      { claim: 'no-disk', volume: { csi: { driver: CSI_DRIVER, volumeHandle: 'no-disk' } } },
      { pod: 'no-disk', spec: pod({ v: claimed('no-disk') }, 'true'), until: { failedMounts: 1 } },
    ],
    expected: /MountVolume.MountDevice failed .* no such disk/u,
  },
];

export const volumeCases: readonly KubeletCase[] = [
  ...ownVolumeCases,
  ...subPathCases,
  ...hostPathCases,
  ...claimCases,
];
