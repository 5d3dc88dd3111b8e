// A Go program (client-go/main.go) reads every object of examples/apps and writes it back. Nothing may change.
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { startCluster, type Cluster } from '@naru/naru';
import { eventually, runProgram } from '@naru/testkit';
import { appsDir, deployApps } from '../e2e/example-apps.ts';
import { compileGo, skip } from './go-compiler.ts';

const root = join(import.meta.dirname, '..', '..');
const zeroValues = join(root, 'test', 'compat', 'zero-values.yaml');
/** The kinds of examples/apps that client-go has no types for. */
const unstructuredKinds = ['CustomResourceDefinition', 'Ferry', 'HTTPRoute', 'Issuer', 'ScaledObject'];

interface Version {
  readonly generation: number;
  readonly resourceVersion: string;
}

interface Outcome {
  readonly kind: string;
  readonly name: string;
  readonly contentType: string;
  readonly read: Version;
  readonly written: Version;
  readonly error?: string;
}

async function kubectl({ kubeconfigPath }: Cluster, ...args: readonly string[]): Promise<string> {
  return (await runProgram('kubectl', [`--kubeconfig=${kubeconfigPath}`, ...args])).stdout;
}

/** The names and UIDs of the pods and revisions of all workloads. Jobs are left out, because a CronJob can start one at any time. */
async function podsAndRevisions(cluster: Cluster): Promise<string[]> {
  const columns =
    'OWNER:.metadata.ownerReferences[0].kind,NAME:.metadata.name,UID:.metadata.uid,DELETED:.metadata.deletionTimestamp';
  const table = await kubectl(
    cluster,
    'get',
    'pods,rs,controllerrevisions',
    '-A',
    '--no-headers',
    `--output=custom-columns=${columns}`,
  );
  return table
    .trim()
    .replaceAll(/ +/gu, ' ')
    .split('\n')
    .filter((line) => !line.startsWith('Job '));
}

await t.test('a read-and-update round trip through client-go replaces no pod', { skip }, async (t) => {
  const program = join(t.testdir(), 'write-back');
  await compileGo('build', ['-o', program, join(import.meta.dirname, 'client-go', 'main.go')]);

  await using cluster = await startCluster({ nodes: 3 });
  await deployApps(cluster.kubeconfigPath);
  await kubectl(cluster, 'apply', '-f', zeroValues);
  for (const each of ['deployment/zero-deployment', 'deployment/zero-twice', 'sts/zero-set', 'ds/zero-daemon'])
    await kubectl(cluster, 'rollout', 'status', each, '--timeout=100s');
  const before = await podsAndRevisions(cluster);
  t.ok(before.length > 100, `${before.length} pods and revisions`);

  const outcomes: Outcome[] = [];
  for (const selection of [
    ['-f', appsDir, '-f', zeroValues],
    ['pods,rs,controllerrevisions,pvc,endpointslices,nodes', '--all-namespaces'],
  ]) {
    const input = await kubectl(cluster, 'get', ...selection, '--output=json');
    const { stdout } = await runProgram(program, [cluster.kubeconfigPath], { input });
    for (const line of stdout.trim().split('\n')) outcomes.push(JSON.parse(line) as Outcome);
  }
  t.ok(outcomes.length > 300, `${outcomes.length} objects`);
  t.strictSame(
    outcomes.filter(({ error }) => error !== undefined),
    [],
    'every update is accepted',
  );
  const asJson = outcomes.filter(({ contentType }) => contentType !== 'application/vnd.kubernetes.protobuf');
  t.strictSame(
    [...new Set(asJson.map(({ kind }) => kind))].toSorted(),
    unstructuredKinds,
    'all other kinds use protobuf',
  );
  t.strictSame(
    outcomes.filter(
      ({ read, written }) => read.generation !== written.generation || read.resourceVersion !== written.resourceVersion,
    ),
    [],
    'no generation or resourceVersion changes',
  );

  await eventually(async () => {
    const path = '{range .items[*]}{.metadata.generation} {.status.observedGeneration} {.metadata.name}{"\\n"}{end}';
    const lines = await kubectl(cluster, 'get', 'deploy,sts,ds', '-A', `--output=jsonpath=${path}`);
    const behind = lines
      .trim()
      .split('\n')
      .filter((line) => !/^(\d+) \1 /u.test(line));
    if (behind.length > 0) throw new Error(`not yet observed: ${behind.join(', ')}`);
  });
  t.strictSame(await podsAndRevisions(cluster), before);
});
