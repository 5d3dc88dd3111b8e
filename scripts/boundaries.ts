// The boundaries of the architecture as data and a check: allowed imports, layers, import cycles, pure directories, banned
// names, and where files may be deleted recursively. Type-only and dynamic imports count like any other.
import { readFile, readdir } from 'node:fs/promises';
import { basename, join, posix, relative, sep } from 'node:path';
import { components } from '@naru/bundler';
import { checkAssertionRules } from './assertion-rules.ts';
import { checkComponentRules } from './component-rules.ts';
import { checkProgramRules } from './program-rules.ts';
import { checkVolumeRules } from './volume-rules.ts';

/** What each package's src may import of ours. Components never import components. */
const mayImport: Readonly<Record<string, readonly string[]>> = {
  api: [],
  etcd: [],
  'etcd-client': ['etcd', 'component'],
  node: ['api'],
  bundler: ['node'],
  component: ['api', 'node'],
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
  ingress: ['api', 'client', 'component', 'node'],
  'metrics-server': ['api', 'client', 'component'],
  dashboard: ['api', 'client', 'component', 'ingress'],
  embedded: ['api', 'client', 'component', 'etcd-client', ...components],
  'testing-core': ['api', 'client', 'component', 'embedded', 'node'],
  explorer: ['api', 'cel', 'client', 'component', 'embedded', 'kubelet', 'node', 'testing-core'],
  testing: ['api', 'client', 'component', 'embedded', 'explorer', 'testing-core'],
  naru: [
    'api',
    'bundler',
    'client',
    'component',
    'dashboard',
    'embedded',
    'etcd',
    'etcd-client',
    'explorer',
    'node',
    'testing',
  ],
};

/** What any package's tests may import as well. `naru` is for `startCluster()`. */
const testsMayImport = ['testkit', 'naru', 'api', 'etcd', 'etcd-client', 'component', 'client', 'node'];

/**
 * The layers of a package's src, lowest first. A layer is the path of a directory or file, and imports only from itself and the layers
 * before it. Files directly in src that are not listed wire the layers: they may import any, and no layer may import them.
 */
const layers: Readonly<Record<string, readonly string[]>> = {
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
    'long-work',
    'storage',
    'protobuf',
    'cache',
    'webhook',
    'authentication',
    'authorization',
    'request',
    'registry/strategy.ts',
    'registry/old-errors.ts',
    'registry/strategies',
    'registry',
    'admission',
    'audit',
    'flowcontrol',
    'server/negotiation',
    'server/warnings.ts',
    'server/request-options.ts',
    'server/api-request.ts',
    'server/api-responder.ts',
    'server/certificate-metrics.ts',
    'server/request-metrics.ts',
    'server/metrics.ts',
    'server/filters',
    'server/proxy',
    'server/handlers',
    'aggregation',
    'custom-resources',
    'server',
  ],
  ingress: [
    'plan/model',
    'plan/request',
    'plan/ingress',
    'plan/gateway',
    'plan/published-addresses.ts',
    'plan/load-balancer.ts',
    'metrics.ts',
    'named-objects.ts',
    'basic-auth',
    'proxy',
    'native',
  ],
  naru: [
    'base',
    'spec',
    'state',
    'host',
    'places/place.ts',
    'places/rootless',
    'places/docker/docker-place.ts',
    'nodes',
    'machine',
    'pki',
    'store',
    'health',
    'backups',
    'membership',
    'supervisor',
    'places/backend.ts',
    'places/operations',
    'places/local',
    'places/compose',
    'places/docker',
    'places/open-backend.ts',
    'library',
    'cli',
  ],
  kubelet: [
    'errors.ts',
    'abort.ts',
    'operation-queue.ts',
    'kubelet-metrics.ts',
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
    'dra',
    'volume',
    'probe',
    'pod',
    'backup',
    'node',
    'runtime',
    'server',
    'hello',
  ],
};

/** What packages offer beside their main entry. */
const entries: ReadonlySet<string> = new Set([
  '@naru/api/attempt',
  '@naru/api/go-duration',
  '@naru/api/image-reference',
  '@naru/api/rules',
  '@naru/apiserver/encryption',
  '@naru/component/code-cache',
  '@naru/component/configuration',
  '@naru/component/http2',
  '@naru/component/lenient-agent',
  '@naru/component/message-of',
  '@naru/component/order',
  '@naru/component/poll',
  '@naru/component/run-bundle',
  '@naru/component/self-signed-certificate',
  '@naru/component/stream-dispatcher',
  '@naru/component/web-socket',
  '@naru/dashboard/pod-progress',
  '@naru/embedded/activity',
  '@naru/embedded/cluster-defaults',
  '@naru/embedded/compact-messages',
  '@naru/embedded/host-images',
  '@naru/embedded/in-process-network',
  '@naru/embedded/kubeconfig',
  '@naru/embedded/stored-data',
  '@naru/explorer/command',
  '@naru/explorer/formats',
  '@naru/explorer/worker',
  '@naru/ingress/endpoints',
  '@naru/kubelet/host-images',
  '@naru/kv-raft/snapshot-files',
  '@naru/naru/port-base',
  '@naru/node/backups',
  '@naru/node/host-paths',
  '@naru/node/machine-memory',
  '@naru/node/processes',
  '@naru/node/run-program',
  '@naru/testing-core/calls',
  '@naru/testing-core/worker',
  '@naru/testing/worker',
  '@naru/testkit/scale',
  '@naru/testkit/tap',
  ...components.map((name) => `@naru/${name}/program`),
]);

/** Directories and files that do no I/O and know no clock, randomness, logger, promise or async. */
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
  'packages/explorer/src/chainsaw/expressions',
  'packages/explorer/src/explore/failure-groups.ts',
  'packages/explorer/src/explore/patience.ts',
  'packages/explorer/src/explore/schedule.ts',
  'packages/explorer/src/explore/summary.ts',
  'packages/explorer/src/suite/suite-budget.ts',
  'packages/explorer/src/worker/explore/verdict.ts',
  'packages/explorer/src/worker/explore/comparison.ts',
  'packages/explorer/src/worker/explore/history.ts',
  'packages/explorer/src/worker/explore/journal.ts',
  'packages/explorer/src/worker/explore/visibility.ts',
  'packages/explorer/src/worker/explore/distinct-reads.ts',
  'packages/explorer/src/worker/explore/run-state.ts',
  'packages/scheduler/src/devices',
  'packages/scheduler/src/plugins',
  'packages/cluster-dns/src/message',
  'packages/dashboard/src/model',
  'packages/kubelet/src/runtime/hollow/hollow-life.ts',
  'packages/naru/src/spec',
  'packages/node/src/host-paths.ts',
  'packages/testkit/src/linearizability',
];
/** Reads the generated schemas, two files of its own package, at first use: everything else of packages/api is pure. */
const impureByDesign: ReadonlySet<string> = new Set(['packages/api/src/schemas.ts']);
/** Every `plan.ts` and `plan/` in a package's source is pure too. */
const purePlan = /^packages\/[^/]+\/src\/(?:[^/]+\/)*plan(?:\.ts$|\/)/u;
/** Of Node's modules, pure code may use assert, buffer and path, hashes, the parser of private keys, and the tests for IP addresses. */
const impure =
  /\b(async(?!:)|await|Promise|setTimeout|setInterval|Math\.random|Date\.now|performance\.now|process\.)\b|new Date\(\)|(?<!\{ (?:createHash|createPrivateKey, hash|(?:isIP, )?isIPv4) \} )from 'node:(?!assert|buffer|path)|from '(pino|undici|fastify)/u;

/** Where a source lies; its bundle lies elsewhere. Only the bundler, which runs from its source, and naru, which tells the two apart, may ask. */
const ownPlace = /import\.meta\.(dirname|filename)/u;

/** The guard against deleting through a mount or unmounting the host's file systems. Nothing else in a src does either. */
const deletionGuard = /^packages\/(?:node\/src\/(?:remove-tree|mounts)\.ts$|testkit\/)/u;
const unguardedDeletion =
  /\brm(?:dir)?(?:Sync)?\([^;]*\brecursive\b|\bumount\b|\brm(?:', \[[^\]]*'| )(?:-[a-z]*[rR]|--recursive)/u;

const srcPrefix = /^packages\/([^/]+)\/src\//u;

const bannedNames = /^(common|utils?|helpers?|shared|types|misc|lib)(\.ts)?$/u;

async function* sourceFiles(dir: string): AsyncGenerator<string> {
  for (const entry of await readdir(dir, { withFileTypes: true })) {
    if (entry.name === 'node_modules' || entry.name === 'generated' || entry.name.startsWith('.')) continue;
    const path = join(dir, entry.name);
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

const targetOf = (path: string, specifier: string): string => posix.join(posix.dirname(path), specifier);

function checkLayers(path: string, target: string): string[] {
  const [src = '', name = ''] = srcPrefix.exec(path) ?? [];
  const order = layers[name];
  if (order === undefined || !target.startsWith(src)) return [];
  const layerOf = (file: string): string =>
    order.find((each) => `${file}/`.startsWith(`${src}${each}/`)) ?? file.slice(src.length).replace(/\/[^/]+$/u, '');
  const [own, other] = [layerOf(path), layerOf(target)];
  if (!order.includes(own))
    return own.endsWith('.ts') ? [] : [`${path}: ${own} is not listed in the layer order of ${name}`];
  return order.slice(0, order.indexOf(own) + 1).includes(other)
    ? []
    : [`${path}: ${own} may not import ${other}, which is in a higher layer`];
}

/**
 * Reports each import that closes a cycle in a depth-first search. Without those imports, no cycle remains.
 *
 * @param imports the files that each file imports
 */
function checkCycles(imports: ReadonlyMap<string, ReadonlySet<string>>): string[] {
  const problems: string[] = [];
  const visited = new Set<string>();
  const visit = (path: string, importers: readonly string[]): void => {
    if (importers.includes(path)) {
      const cycle = [...importers.slice(importers.indexOf(path)), path];
      problems.push(`${path}: import cycle: ${cycle.map((each) => each.replace(srcPrefix, '')).join(' -> ')}`);
    } else if (!visited.has(path)) {
      visited.add(path);
      for (const target of imports.get(path) ?? []) visit(target, [...importers, path]);
    }
  };
  for (const path of imports.keys()) visit(path, []);
  return problems;
}

function checkImports(path: string, source: string): string[] {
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
      const target = targetOf(path, specifier);
      if (!target.startsWith(`packages/${name}/`))
        problems.push(`${path}: relative import leaves the package: ${specifier}`);
      problems.push(...checkLayers(path, target));
    }
  }
  if (part === 'src' && name !== 'naru' && name !== 'bundler' && ownPlace.test(source))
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
  if (!srcPrefix.test(path) || deletionGuard.test(path)) return [];
  return unguardedDeletion.test(stripProse(source))
    ? [`${path}: delete directories with removeTree, and unmount with unmountTree, from @naru/node`]
    : [];
}

/** The options that select a kind of machine have no type outside the model, so these names are the only way to read them. */
const savedOptionsReader = /^packages\/naru\/src\/(?:machine\/|state\/(?:options-file-schema|data-dir)\.ts$)/u;

function checkMachineModel(path: string, code: string): string[] {
  if (!path.startsWith('packages/naru/src/') || savedOptionsReader.test(path)) return [];
  const [name] = /\bsaved-options\.ts|\b(?:savedOptionsOf|clusterFileSchema|nodeFileSchema)\b/u.exec(code) ?? [];
  return name === undefined ? [] : [`${path}: only machine/ may use ${name}; ask the Machine's nodes or place instead`];
}

function checkSpread(path: string, source: string): string[] {
  return /^packages\/(?:api|apiserver|cel)\/src\//u.test(path) && /\.push\(\s*\.\.\./u.test(source)
    ? [`${path}: push(...list) overflows the stack on a long list; use pushAll from @naru/api`]
    : [];
}

/** All violations, one line each. */
export async function checkBoundaries(root: string): Promise<string[]> {
  const problems: string[] = [];
  const imports = new Map<string, ReadonlySet<string>>();
  for (const dir of ['packages', 'scripts', 'test', 'bench']) {
    for await (const file of sourceFiles(join(root, dir))) {
      const path = relative(root, file).split(sep).join('/');
      const source = await readFile(file, 'utf8');
      if (path.split('/').some((part) => bannedNames.test(part)) || bannedNames.test(basename(path)))
        problems.push(`${path}: generic name; name it after its subject`);
      problems.push(
        ...checkImports(path, source),
        ...checkPure(path, source),
        ...checkDeletion(path, source),
        ...checkSpread(path, source),
        ...checkAssertionRules(path, source),
      );
      const code = stripProse(source);
      problems.push(
        ...checkComponentRules(path, code),
        ...checkProgramRules(path, code),
        ...checkMachineModel(path, code),
        ...checkVolumeRules(path, code, importsOf),
      );
      const [, name] = srcPrefix.exec(path) ?? [];
      if (name === undefined) continue;
      const specifiers = importsOf(source).filter((each) => each.startsWith('.'));
      imports.set(path, new Set(specifiers.map((each) => targetOf(path, each))));
    }
  }
  return [...problems, ...checkCycles(imports)];
}
