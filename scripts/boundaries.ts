// The boundaries of the architecture as data and a check: who may import whom, which folders are pure, which
// names say nothing, and where files may be deleted recursively.
import { readFile, readdir } from 'node:fs/promises';
import { basename, dirname, join, relative, resolve, sep } from 'node:path';
import { components } from '../packages/naru/src/supervisor/bundle.ts';
import { checkComponentRules } from './component-rules.ts';

/** What each package's src may import of ours. Components never import components. */
const mayImport: Readonly<Record<string, readonly string[]>> = {
  api: [],
  etcd: [],
  'etcd-client': ['etcd', 'component'],
  node: [],
  component: ['node'],
  cel: ['api'],
  client: ['api', 'component'],
  testkit: ['api', 'etcd', 'component', 'client', 'embedded', 'kv-raft', 'naru'],
  'kv-raft': ['etcd', 'component', 'node'],
  apiserver: ['api', 'cel', 'etcd', 'etcd-client', 'component', 'node'],
  'controller-manager': ['api', 'client', 'component', 'node'],
  scheduler: ['api', 'cel', 'client', 'component'],
  kubelet: ['api', 'client', 'component', 'node'],
  'kube-proxy': ['api', 'client', 'component', 'node'],
  'cluster-dns': ['api', 'client', 'component'],
  ingress: ['api', 'client', 'component'],
  'metrics-server': ['api', 'client', 'component'],
  dashboard: ['api', 'client', 'component'],
  embedded: ['api', 'client', 'component', 'etcd', 'etcd-client', ...components],
  naru: ['api', 'client', 'component', 'dashboard', 'embedded', 'etcd', 'etcd-client', 'node'],
};

/** What any package's tests may import as well. `naru` is for `startCluster()`. */
const testsMayImport = ['testkit', 'naru', 'api', 'etcd', 'etcd-client', 'component', 'client', 'node'];

/**
 * What each folder of a package's src may import of the others: those before it. The files of src itself wire them, so no folder
 * imports these but for what stands here.
 */
const folders: Readonly<Record<string, readonly string[]>> = {
  'kv-raft': [
    'codec',
    'disk',
    'raft',
    'consensus.ts',
    'lease',
    'mvcc',
    'auth',
    'watch',
    'wal',
    'snapshot',
    'state-machine',
    'peer',
    'driver',
    'backup',
    'server',
    'grpc',
  ],
  apiserver: [
    'storage',
    'protobuf',
    'cache',
    'webhook',
    'authentication',
    'authorization',
    'request',
    'registry',
    'admission',
    'audit',
    'flowcontrol',
    'server',
    'aggregation',
    'custom-resources',
  ],
  kubelet: [
    'errors.ts',
    'abort.ts',
    'runtime-service.ts',
    'plan',
    'read-runtime-pod.ts',
    'object-cache.ts',
    'grpc',
    'certificate',
    'log',
    'streaming',
    'plugins',
    'devices',
    'volume',
    'probe',
    'pod',
    'node',
    'runtime',
    'server',
    'hello',
  ],
};

/** What packages offer beside their main entry. */
const entries: ReadonlySet<string> = new Set([
  '@naru/api/rules',
  '@naru/component/code-cache',
  '@naru/component/configuration',
  '@naru/component/http2',
  '@naru/component/message-of',
  '@naru/component/self-signed-certificate',
  '@naru/component/stream-dispatcher',
  '@naru/embedded/activity',
  '@naru/embedded/cluster-defaults',
  '@naru/embedded/compact-messages',
  '@naru/embedded/in-process-network',
  '@naru/embedded/kubeconfig',
  '@naru/naru/port-base',
  ...components.map((name) => `@naru/${name}/program`),
]);

/** Folders and files that do no I/O and know no clock, randomness, logger, promise or async. */
const purePaths: readonly string[] = [
  'packages/api/src',
  'packages/cel/src',
  'packages/kv-raft/src/raft',
  'packages/kv-raft/src/mvcc',
  'packages/kv-raft/src/lease',
  'packages/kv-raft/src/auth',
  'packages/kv-raft/src/state-machine/access.ts',
  'packages/kv-raft/src/state-machine/command.ts',
  'packages/kv-raft/src/state-machine/snapshot.ts',
  'packages/apiserver/src/registry/strategies',
  'packages/apiserver/src/flowcontrol/queuing',
  'packages/controller-manager/src/canonical-json.ts',
  'packages/controller-manager/src/without-zeros.ts',
  'packages/embedded/src/snapshot/plan.ts',
  'packages/scheduler/src/plugins',
  'packages/kube-proxy/src/plan',
  'packages/cluster-dns/src/plan',
  'packages/ingress/src/plan',
  'packages/metrics-server/src/plan',
  'packages/cluster-dns/src/message',
  'packages/dashboard/src/model',
  'packages/kubelet/src/plan',
  'packages/kubelet/src/runtime/hollow/hollow-life.ts',
  'packages/testkit/src/linearizability',
];
/** Reads the generated schemas, two files of its own package, at first use: everything else of packages/api is pure. */
const impureByDesign: ReadonlySet<string> = new Set(['packages/api/src/schemas.ts']);
/** Every controller's `plan.ts`, and its `plan/` where that is several files. */
const purePlan = /^packages\/controller-manager\/src\/[^/]+\/plan(?:\.ts$|\/)/u;
const impure =
  /\b(async(?!:)|await|Promise|setTimeout|setInterval|Math\.random|Date\.now|performance\.now|process\.)\b|new Date\(\)|from 'node:(?!assert|buffer)|from '(pino|undici|fastify)/u;

/** Where a source lies; its bundle lies elsewhere. Only naru, which makes the bundles, tells the two apart. */
const ownPlace = /import\.meta\.(dirname|filename)/u;

/** The guard against deleting through a mount or unmounting the host's file systems. Nothing else in a src does either. */
const deletionGuard = /^packages\/(?:node\/src\/(?:remove-tree|mounts)\.ts$|testkit\/)/u;
const unguardedDeletion =
  /\brm(?:dir)?(?:Sync)?\([^;]*\brecursive\b|\bremoveFolder\(|\bumount\b|\brm(?:', \[[^\]]*'| )(?:-[a-z]*[rR]|--recursive)/u;

const bannedNames = /^(common|utils?|helpers?|shared|types|misc|lib)(\.ts)?$/u;

async function* sourceFiles(folder: string): AsyncGenerator<string> {
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    if (entry.name === 'node_modules' || entry.name === 'generated' || entry.name.startsWith('.')) continue;
    const path = join(folder, entry.name);
    if (entry.isDirectory()) yield* sourceFiles(path);
    else if (entry.name.endsWith('.ts')) yield path;
  }
}

/** Source without comments and string contents, so that words in prose are not taken for code. */
function stripProse(source: string): string {
  return source
    .replaceAll(/\/\*[\s\S]*?\*\//gu, (comment) => comment.replaceAll(/[^\n]/gu, ' '))
    .replaceAll(/(^|\s)\/\/.*$/gmu, '');
}

function importsOf(source: string): string[] {
  return [...source.matchAll(/(?:from|import)\s*\(?\s*'([^']+)'/gu)].map((match) => match[1] ?? '');
}

/** Whether a file of a package's src imports only from folders below its own. */
function checkFolders(path: string, target: string): string[] {
  const [, name = '', room = ''] = /^packages\/([^/]+)\/src\/([^/]+)/u.exec(path) ?? [];
  const order = folders[name];
  const above = `packages/${name}/src/`;
  if (order === undefined || !target.startsWith(above)) return [];
  const from = order.indexOf(room);
  if (from === -1) return room.endsWith('.ts') ? [] : [`${path}: ${room} is not listed in the layer order of ${name}`];
  const [other = ''] = target.slice(above.length).split('/');
  const to = order.indexOf(other);
  return to === -1 || to > from ? [`${path}: ${room} may not import ${other}, which is in a higher layer`] : [];
}

function checkImports(root: string, file: string, source: string): string[] {
  const path = relative(root, file).split(sep).join('/');
  const owner = /^packages\/([^/]+)\/(src|test)\//u.exec(path);
  if (owner === null) return [];
  const [, name = '', part] = owner;
  const problems: string[] = [];
  for (const specifier of importsOf(source)) {
    const ours = /^@naru\/([^/]+)(\/.*)?$/u.exec(specifier);
    if (ours !== null) {
      const [, target = '', deep] = ours;
      if (deep !== undefined && !entries.has(specifier)) problems.push(`${path}: deep import ${specifier}`);
      const allowed = part === 'test' ? [...(mayImport[name] ?? []), name, ...testsMayImport] : (mayImport[name] ?? []);
      if (!allowed.includes(target)) problems.push(`${path}: ${name} may not import @naru/${target}`);
    } else if (specifier.startsWith('.')) {
      const target = relative(root, resolve(dirname(file), specifier))
        .split(sep)
        .join('/');
      if (!target.startsWith(`packages/${name}/`))
        problems.push(`${path}: relative import leaves the package: ${specifier}`);
      problems.push(...checkFolders(path, target));
    }
  }
  if (part === 'src' && name !== 'naru' && ownPlace.test(source))
    problems.push(`${path}: refer to files with import.meta.resolve('#${name}/…')`);
  return problems;
}

function checkPure(path: string, source: string): string[] {
  if (impureByDesign.has(path)) return [];
  if (!purePaths.some((pure) => path === pure || path.startsWith(`${pure}/`)) && !purePlan.test(path)) return [];
  const found = impure.exec(stripProse(source));
  return found === null ? [] : [`${path}: pure code may not use ${JSON.stringify(found[0])}`];
}

function checkDeletion(path: string, source: string): string[] {
  if (!/^packages\/[^/]+\/src\//u.test(path) || deletionGuard.test(path)) return [];
  return unguardedDeletion.test(stripProse(source))
    ? [`${path}: delete directories with removeTree, and unmount with unmountTree, from @naru/node`]
    : [];
}

/** All violations, one line each. */
export async function checkBoundaries(root: string): Promise<string[]> {
  const problems: string[] = [];
  for (const folder of ['packages', 'scripts', 'test', 'bench']) {
    for await (const file of sourceFiles(join(root, folder))) {
      const path = relative(root, file).split(sep).join('/');
      const source = await readFile(file, 'utf8');
      if (path.split('/').some((part) => bannedNames.test(part)) || bannedNames.test(basename(path)))
        problems.push(`${path}: generic name; name it after its subject`);
      problems.push(...checkImports(root, file, source), ...checkPure(path, source), ...checkDeletion(path, source));
      problems.push(...checkComponentRules(path, stripProse(source)));
    }
  }
  return problems;
}
