import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { backupAnnotations, LOCAL_PROVISIONER, volumeAnnotations, type Node, type PersistentVolume } from '@naru/api';
import { newSelfSignedCertificate } from '@naru/component/self-signed-certificate';
import t from '@naru/testkit/tap';
import { describeDisk, readDisks } from '../src/health/disks.ts';
import type { Finding } from '../src/health/finding.ts';
import type { ApiReader } from '../src/health/health-probe.ts';
import { describeCertificates } from '../src/health/tls-certificates.ts';
import { describeVolumes } from '../src/health/volumes.ts';
import { describeWorkloads } from '../src/health/workloads.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { defaultOptions } from '../src/spec/options.ts';

const NOW_MS = Date.parse('2030-06-01T00:05:00Z');
const GIB = 2 ** 30;

const lines = (found: readonly Finding[]): readonly string[] => found.map(({ level, text }) => `[${level}] ${text}`);

/** Answers a request with the entry whose key ends its path, and records the paths of single objects. */
function apiWith(answers: Readonly<Record<string, unknown>>): ApiReader & { readonly reads: string[] } {
  const find = async (path: string): Promise<unknown> => {
    const [, answer] = Object.entries(answers).find(([key]) => path.replace(/\?field.*/u, '').endsWith(key)) ?? [];
    return answer instanceof Error ? await Promise.reject(answer) : answer;
  };
  const reads: string[] = [];
  return {
    reads,
    async read<T>(path: string) {
      reads.push(path);
      return (await find(path)) as T;
    },
    async *list<T>(path: string) {
      yield* ((await find(path)) ?? []) as T[];
    },
  };
}

await t.test('a full or missing disk is a fault, and a nearly full one a warning', async (t) => {
  const space = { usedBytes: 10 * GIB, availableBytes: 30 * GIB, inodes: 1000, inodesFree: 500 };
  const changes = [
    {},
    { inodes: 0, inodesFree: 0 },
    { availableBytes: GIB },
    { inodesFree: 49 },
    { availableBytes: 4096 },
  ];
  t.strictSame(lines(changes.map((change) => describeDisk({ dir: '/d', space: { ...space, ...change } }))), [
    '[note] disk of /d: 25% used, 30.0 GiB free',
    '[note] disk of /d: 25% used, 30.0 GiB free',
    '[warning] warning: the disk of /d is nearly full: 91% used, 1.0 GiB free',
    '[warning] warning: the disk of /d is nearly full: 49 of 1000 inodes are free',
    '[fault] the disk of /d is full (4 KiB free); nothing can be stored until you free some space',
  ]);
  const dir = await mkdtemp(join(tmpdir(), 'naru-disks-'));
  t.teardown(async () => await rm(dir, { recursive: true }));
  const disks = await readDisks(dir, [tmpdir(), undefined, join(dir, 'gone')]);
  t.equal(disks.length, 2, 'a file system is listed once');
  t.match(lines(disks.map((each) => describeDisk(each)))[1], /^\[fault\] the disk of \S+gone is not mounted/u);
});

await t.test('certificates in use are reported when they have expired or expire soon', async (t) => {
  const secret = async (ageDays: number) => {
    const nowMs = NOW_MS - ageDays * 86_400_000;
    const { cert } = await newSelfSignedCertificate({ commonName: 'a', dnsNames: ['a'], nowMs });
    return { data: { 'tls.crt': btoa(cert) } };
  };
  const tls = ['old', 'good', 'broken', 'missing', undefined].map((secretName) => ({ secretName }));
  const listeners = [{}, { tls: { certificateRefs: [{ name: 'old' }, { namespace: 'other', name: 'soon' }] } }];
  const api = apiWith({
    ingresses: [{ metadata: { namespace: 'n', name: 'web' }, spec: { tls } }],
    gateways: [{ metadata: { namespace: 'n', name: 'edge' }, spec: { listeners } }],
    'n/secrets/old': await secret(366),
    'n/secrets/good': await secret(340),
    'n/secrets/broken': { data: { 'tls.crt': btoa('text') } },
    'other/secrets/soon': await secret(355),
  });
  t.strictSame(lines(await describeCertificates(api, NOW_MS)), [
    '[fault] the certificate of Ingress n/web, Gateway n/edge expired at 2030-05-31T00:00:00Z; renew the Secret n/old',
    '[warning] warning: the certificate of Gateway n/edge expires at 2030-06-11T00:00:00Z; renew the Secret other/soon',
  ]);
  t.equal(api.reads.length, 5, 'each Secret is read once');
});

await t.test('failing pods are grouped by their owner, without their messages', async (t) => {
  const waiting = (name: string, reason: string, metadata: object = {}) => ({
    metadata: { namespace: 'n', name, creationTimestamp: '2030-06-01T00:00:00Z', ...metadata },
    spec: { nodeName: 'node-1', containers: [{ name: 'c' }] },
    status: { phase: 'Pending', containerStatuses: [{ name: 'c', state: { waiting: { reason, message: 's3cret' } } }] },
  });
  const ofWeb = (hash: string) => ({
    labels: { 'pod-template-hash': hash },
    ownerReferences: [{ kind: 'ReplicaSet', name: `web-${hash}`, controller: true }],
  });
  const old = { creationTimestamp: '2030-05-31T00:00:00Z' };
  const conditions = [{ type: 'PodScheduled', status: 'False', reason: 'Unschedulable' }];
  const pods = [
    waiting('a', 'CrashLoopBackOff', ofWeb('x')),
    waiting('b', 'ImagePullBackOff', ofWeb('y')),
    waiting('new', 'ContainerCreating'),
    waiting('stuck', 'ContainerCreating', old),
    waiting('deleted', 'CrashLoopBackOff', { deletionTimestamp: '2030-06-01T00:00:00Z' }),
    { ...waiting('huge', '', old), spec: { containers: [] }, status: { phase: 'Pending', conditions } },
  ];
  t.strictSame(lines(await describeWorkloads(apiWith({ pods }), NOW_MS)), [
    '[warning] warning: Deployment n/web is failing: CrashLoopBackOff, ImagePullBackOff (2 pods)',
    '[warning] warning: Pod n/stuck is failing: ContainerCreating',
    '[warning] warning: Pod n/huge is failing: Unschedulable',
  ]);
  const many = Array.from({ length: 500 }, (_, i) => waiting(`p${i}`, 'ErrImagePull'));
  t.strictSame(lines(await describeWorkloads(apiWith({ pods: many }), NOW_MS)).slice(10), [
    '[warning] and 490 more failing workloads',
  ]);
});

const controlPlane = { ...describeCluster({ ...defaultOptions, dataDir: '/data' }), expectsJoinedNodes: true };
const node = (name: string, status = 'True') =>
  ({ metadata: { name }, status: { conditions: [{ type: 'Ready', status }] } }) as Node;
const volume = (name: string, host: string, annotations: object = {}) =>
  ({
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: {
      name: `pv-${name}`,
      annotations: { [volumeAnnotations.provisionedBy]: LOCAL_PROVISIONER, ...annotations },
    },
    spec: {
      claimRef: { namespace: 'n', name, uid: 'u' },
      nodeAffinity: {
        required: {
          nodeSelectorTerms: [
            { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: [host] }] },
          ],
        },
      },
    },
  }) as PersistentVolume;

await t.test("volumes are listed with their sizes and backups, and a worker's disks are checked", async (t) => {
  const torn = {
    [backupAnnotations.lastBackup]: '2030-06-01T00:00:00Z',
    [backupAnnotations.inconsistency]: 'not paused',
  };
  const volumes = [volume('db', 'worker', torn), volume('cache', 'node-1', torn), volume('far', 'down')];
  const nodes = [node('node-1'), node('node-2'), node('worker'), node('old'), node('dead'), node('down', 'Unknown')];
  const disks = [{ dir: '/mnt/naru-volumes', space: 'missing' }];
  const api = apiWith({
    persistentvolumeclaims: [
      { metadata: { namespace: 'n', name: 'cache', annotations: { [backupAnnotations.enabled]: 'false' } } },
    ],
    'node-1/proxy/localVolumes?sizes': { disks, sizes: { 'pv-cache': 'measuring' } },
    'worker/proxy/localVolumes?sizes': { disks, sizes: { 'pv-db': 1.5 * GIB } },
    'dead/proxy/localVolumes': new Error('timeout'),
  });
  t.strictSame(lines(await describeVolumes(controlPlane, api, { nodes, volumes, listsVolumes: true })), [
    '[fault] the disk of /mnt/naru-volumes on worker is not mounted: the directory is missing',
    [
      '[note] volumes:',
      '  n/db     worker  1.5 GiB       backed up at 2030-06-01T00:00:00Z',
      '  n/cache  node-1  measuring     opted out of backups',
      '  n/far    down    size unknown  no backup',
    ].join('\n'),
    '[warning] warning: the last backup of the claim n/db is not consistent: not paused',
  ]);
  t.notMatch(api.reads.splice(0).join(), /down|node-2/u, 'a node that is down, or has nothing to add, is not asked');
  await describeVolumes(controlPlane, api, { nodes, volumes, listsVolumes: false });
  t.notMatch(api.reads.join(), /sizes/u, 'the notifications cause no scan');
});

await t.test('of many volumes, the largest are listed', async (t) => {
  const volumes = Array.from({ length: 1000 }, (_, i) => volume(`c${i}`, 'node-1'));
  const api = apiWith({ '?sizes': { sizes: { 'pv-c777': GIB } } });
  const [table] = await describeVolumes(controlPlane, api, { nodes: [node('node-1')], volumes, listsVolumes: true });
  t.match(
    table?.text,
    /^the largest of 1000 volumes \(1000 without a backup\):\n {2}n\/c777 .*1\.0 GiB.*(?:\n.*){9}$/u,
  );
});
