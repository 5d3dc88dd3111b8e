// The data directories and backups of earlier releases (from make-data.sh) work with this one, and lose nothing.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { Test } from '@naru/testkit/tap';
import { loadKubeconfig } from '@naru/client';
import { eventually, ProcessCluster, reservePortBase } from '@naru/testkit';
import { protobufRoundTrip } from '../../packages/apiserver/test/protobuf-round-trip.ts';
import { LOOPBACK_BLOCKS } from '../../packages/naru/src/nodes/loopback-nodes.ts';
import { PORTS_PER_CLUSTER } from '../../packages/naru/src/spec/ports.ts';
import { newestRelease, oldestRelease, releases } from '../../scripts/releases.ts';

const naru = join(import.meta.dirname, '..', '..', 'packages', 'naru', 'src', 'main.ts');
const objects = join(import.meta.dirname, 'objects.yaml');
/** Fixed in the recorded data. It lies above the allocator's range. */
const PORT_BASE = 27_300;
/** The allocator's port base that has the same block of loopback addresses. */
const TWIN_PORT_BASE = PORT_BASE - LOOPBACK_BLOCKS * PORTS_PER_CLUSTER;

/** The allocator hands out the lowest free port base. Holding the twin keeps out other clusters, and other runs of this file. */
async function reserveTwin(): Promise<Disposable | false> {
  using others = new DisposableStack();
  for (;;) {
    const reserved = await reservePortBase();
    if (reserved.portBase === TWIN_PORT_BASE) return reserved;
    if (others.use(reserved).portBase > TWIN_PORT_BASE) return false;
  }
}

const unpack = (archive: string, dir: string): void =>
  void execFileSync('tar', ['-xzf', join(import.meta.dirname, archive), '-C', dir]);
const startFrom = async (archive: string): Promise<ProcessCluster> =>
  await ProcessCluster.start({ portBase: PORT_BASE, prepare: (dataDir) => unpack(archive, dataDir) });

/** Asserts that the cluster has the contents of objects.yaml, and works. */
async function checkObjects(t: Test, cluster: ProcessCluster): Promise<void> {
  const applied = (await cluster.kubectl('apply', '-f', objects)).trim().split('\n');
  t.strictSame(
    applied.filter((line) => !line.endsWith(' unchanged')),
    [],
    `${applied.length} objects are unchanged`,
  );
  const kinds = await cluster.kubectl('api-resources', '--verbs=list', '--output=name');
  const all = await cluster.kubectl('get', kinds.trim().split('\n').join(), '--all-namespaces', '--output=name');
  t.ok(all.trim().split('\n').length > 100, 'every kind can be listed');
  await cluster.kubectl('scale', 'deployment/web', '--replicas=3');
  await cluster.kubectl('rollout', 'status', 'deployment/web', '--timeout=60s');
  t.match(await cluster.kubectl('get', 'deployment', 'web'), /3\/3/u, 'a Deployment scales');
}

/** The oldest and the newest release, which the system suite tests. The long suite tests the others. */
const ENDS = [oldestRelease, newestRelease];

export async function testStoredData(t: Test, which: 'ends' | 'between'): Promise<void> {
  using _ = await eventually(reserveTwin, { deadlineMs: 400_000 });
  const chosen = releases.filter((each) => ENDS.includes(each) === (which === 'ends')).map(({ version }) => version);
  const chosenWith = (suffix: string): readonly string[] => {
    const isRecorded = (version: string): boolean => existsSync(join(import.meta.dirname, `${version}${suffix}`));
    assert(
      releases.some(({ version }) => isRecorded(version)),
      `no archive ends in ${suffix}`,
    );
    return chosen.filter(isRecorded);
  };

  for (const version of chosen)
    await t.test(`a cluster starts from the data directory of ${version}`, async (t) => {
      await using cluster = await startFrom(`${version}.tar.gz`);
      await checkObjects(t, cluster);
    });

  for (const version of chosenWith('-backup.tar.gz'))
    await t.test(`a full backup of ${version} restores the objects, options, keys and encryption file`, async (t) => {
      const [dir, name] = [t.testdir(), `${version}-backup.tar.gz`];
      const archive = join(dir, 'backup.tar');
      writeFileSync(archive, gunzipSync(readFileSync(join(import.meta.dirname, name))));
      await using cluster = await ProcessCluster.start({
        portBase: PORT_BASE,
        prepare: (dataDir) => void execFileSync(process.execPath, [naru, 'restore', archive, `--data-dir=${dataDir}`]),
      });
      // The Secret among them can be read only with the backup's encryption key.
      await checkObjects(t, cluster);
      unpack(name, dir);
      const read = (base: string, file: string): string => readFileSync(join(base, file), 'utf8');
      for (const file of ['ca.key', 'etcd/ca.key', 'front-proxy-ca.key', 'sa.key'])
        t.ok(read(cluster.dataDir, `pki/${file}`) === read(dir, `pki/${file}`), `${file} is restored from the backup`);
      t.match(JSON.parse(read(cluster.dataDir, 'cluster.json')), { kv: 1, apiservers: 1, nodes: 1, runtime: 'hollow' });
    });

  for (const version of chosenWith('-volume.tar.gz'))
    await t.test(`a new pod reads the file that a pod wrote to a volume under ${version}`, async (t) => {
      // The PersistentVolume stores the absolute path at which make-data.sh had the data directory, so this is also a move.
      await using cluster = await startFrom(`${version}-volume.tar.gz`);
      t.equal(await cluster.kubectl('get', 'pvc/notes', '--output=jsonpath={.status.phase}'), 'Bound');
      await cluster.kubectl('apply', '-f', join(import.meta.dirname, 'volume-reader.yaml'));
      await cluster.kubectl('wait', '--for=jsonpath={.status.phase}=Succeeded', 'pod/reader', '--timeout=60s');
      t.equal(await cluster.kubectl('logs', 'reader'), 'written before the upgrade\n');
    });

  for (const version of chosenWith('-groups.tar.gz'))
    await t.test(`a cluster of ${version} keeps its IP families, node groups and allocated devices`, async (t) => {
      await using cluster = await startFrom(`${version}-groups.tar.gz`);
      const columns = `--output=custom-columns-file=${join(import.meta.dirname, 'allocation-columns.txt')}`;
      t.equal(
        await cluster.kubectl('get', 'nodes,services,resourceclaims,pods', columns),
        readFileSync(join(cluster.dataDir, 'allocations'), 'utf8'),
      );
      const spec = { nodeSelector: { 'topology.kubernetes.io/zone': 'north' }, tolerations: [{ operator: 'Exists' }] };
      await cluster.kubectl('run', 'new', '--image=any', `--overrides=${JSON.stringify({ spec })}`);
      await cluster.kubectl('wait', '--for=condition=Ready', 'pod/new', '--timeout=60s');
      t.match(
        await cluster.kubectl('get', 'pod/new', '--output=jsonpath={.spec.nodeName} {.status.podIPs[*].ip}'),
        /^edge-\d [\d.]+ [\da-f:]+$/u,
        'a new pod runs in the group, with an address of each family',
      );
    });

  for (const version of chosenWith('-zeros.tar.gz'))
    await t.test(`workloads that ${version} stored with zero values keep their pods`, async (t) => {
      await using cluster = await startFrom(`${version}-zeros.tar.gz`);
      const field = async (what: string, path: string): Promise<string> =>
        await cluster.kubectl('get', what, `--output=jsonpath={${path}}`);
      const workloads = [
        'deployments/zero-deployment',
        'deployments/zero-twice',
        'statefulsets/zero-set',
        'daemonsets/zero-daemon',
      ];
      const hostNetwork = async (): Promise<string> =>
        await field('deployment/zero-deployment', '.spec.template.spec.hostNetwork');
      t.equal(await hostNetwork(), 'false', 'the stored objects contain zero values');

      const { server, tls } = await loadKubeconfig(cluster.kubeconfig);
      for (const path of [
        'api/v1/namespaces/default/pods/zero-pod',
        'apis/batch/v1/namespaces/default/jobs/zero-job',
        ...workloads.map((each) => `apis/apps/v1/namespaces/default/${each}`),
      ]) {
        const { read, written } = await protobufRoundTrip(`${server}/${path}`, tls);
        t.equal(written, read, `writing back ${path} changes nothing`);
      }

      // A real change removes the zeros from the owners, but not from their revisions.
      await cluster.kubectl('apply', '-f', join(import.meta.dirname, 'zero-values.yaml'));
      for (const each of workloads) {
        await cluster.kubectl('patch', each, '--patch={"spec":{"revisionHistoryLimit":9}}');
        await cluster.kubectl('rollout', 'status', each, '--timeout=60s');
      }
      t.equal(await hostNetwork(), '');
      t.equal(await field('pods', '.items[*].metadata.uid'), readFileSync(join(cluster.dataDir, 'pod-uids'), 'utf8'));
      t.equal(await field('replicasets', '.items[*].spec.replicas'), '1 0 1', 'no ReplicaSet is added or scaled');
      t.equal(await field('controllerrevisions', '.items[*].revision'), '1 1', 'no revision is added');
    });
}
