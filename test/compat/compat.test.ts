// Clusters that earlier versions have left on disk (make-data.sh) start with today's, and have all that they had.
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { loadKubeconfig } from '@naru/client';
import { ProcessCluster, runProgram } from '@naru/testkit';
import { protobufRoundTrip } from '../../packages/apiserver/test/protobuf-round-trip.ts';

const root = join(import.meta.dirname, '..', '..');
const objects = join(import.meta.dirname, 'objects.yaml');
const PORT_BASE = 27_300;
const commitsWith = (suffix: string): string[] =>
  readdirSync(import.meta.dirname).flatMap((name) => (name.slice(7) === suffix ? [name.slice(0, 7)] : []));
const unpack = (archive: string, dataDir: string): void =>
  void execFileSync('tar', ['-xzf', join(import.meta.dirname, archive), '-C', dataDir]);

t.ok(commitsWith('.tar.gz').length > 0);
for (const commit of commitsWith('.tar.gz'))
  await t.test(`the data of ${commit}`, async (t) => {
    await using cluster = await ProcessCluster.start({
      root,
      portBase: PORT_BASE,
      prepare: (dataDir) => unpack(`${commit}.tar.gz`, dataDir),
    });
    const applied = (await cluster.kubectl('apply', '-f', objects)).trim().split('\n');
    t.strictSame(
      applied.filter((line) => !line.endsWith(' unchanged')),
      [],
      `${applied.length} objects are as they were`,
    );
    const kinds = await cluster.kubectl('api-resources', '--verbs=list', '--output=name');
    const all = await cluster.kubectl('get', kinds.trim().split('\n').join(), '--all-namespaces', '--output=name');
    t.ok(all.trim().split('\n').length > 100, 'everything can be listed');
    await cluster.kubectl('scale', 'deployment/web', '--replicas=3');
    await cluster.kubectl('rollout', 'status', 'deployment/web', '--timeout=60s');
    t.match(await cluster.kubectl('get', 'deployment', 'web'), /3\/3/u, 'it goes on');
    const client = await runProgram(process.execPath, [
      join(import.meta.dirname, '29c474f-client.ts'),
      cluster.kubeconfig,
    ]);
    t.equal(client.stdout, 'waiting\nlanded\ngone\nstopped\nnot found: true\n', 'a program of the first release works');
  });

t.ok(commitsWith('-volume.tar.gz').length > 0);
for (const commit of commitsWith('-volume.tar.gz'))
  await t.test(`a new pod reads the file that a pod wrote to a volume under ${commit}`, async (t) => {
    // The PersistentVolume stores the absolute path at which make-data.sh had the data directory, so this is also a move.
    await using cluster = await ProcessCluster.start({
      root,
      portBase: PORT_BASE,
      prepare: (dataDir) => unpack(`${commit}-volume.tar.gz`, dataDir),
    });
    t.equal(await cluster.kubectl('get', 'pvc/notes', '--output=jsonpath={.status.phase}'), 'Bound');
    await cluster.kubectl('apply', '-f', join(import.meta.dirname, 'volume-reader.yaml'));
    await cluster.kubectl('wait', '--for=jsonpath={.status.phase}=Succeeded', 'pod/reader', '--timeout=60s');
    t.equal(await cluster.kubectl('logs', 'reader'), 'written before the upgrade\n');
  });

t.ok(commitsWith('-zeros.tar.gz').length > 0);
for (const commit of commitsWith('-zeros.tar.gz'))
  await t.test(`workloads that ${commit} stored with zero values keep their pods`, async (t) => {
    await using cluster = await ProcessCluster.start({
      root,
      portBase: PORT_BASE,
      prepare: (dataDir) => unpack(`${commit}-zeros.tar.gz`, dataDir),
    });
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
    t.equal(await hostNetwork(), 'false', 'the zeros are in the stored data');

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
