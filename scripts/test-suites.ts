// Finds the test files. A file's directory decides its suite, and whether it shares a process with others.
import { globSync, statSync } from 'node:fs';
import { basename, join, relative, resolve } from 'node:path';

const root = join(import.meta.dirname, '..');

const CLUSTER_WEIGHT = 100_000;

export const suites = ['default', 'system', 'long'] as const;
export type Suite = (typeof suites)[number];

/** The suite of each directory in `test/` whose files run in their own processes, except for its `long/` directory. */
const suiteOfArea: Readonly<Record<string, Suite>> = {
  docs: 'default',
  compat: 'system',
  containers: 'system',
  e2e: 'system',
  backups: 'long',
  conformance: 'long',
  'high-availability': 'long',
  interop: 'long',
  platforms: 'long',
  robustness: 'long',
  runtimes: 'long',
  'virtual-machine': 'long',
};

/**
 * The default files of these areas share a process, in which the sources that they have in common are loaded and compiled once. Any other
 * area has its own.
 */
const sharedProcesses: readonly (readonly string[])[] = [
  ['api', 'apiserver', 'cel', 'client', 'component', 'etcd-client'],
  ['embedded', 'explorer', 'integration', 'testing'],
  ['cluster-dns', 'controller-manager', 'ingress', 'kube-proxy', 'kubelet', 'metrics-server', 'scheduler'],
  ['bundler', 'dashboard', 'kv-raft', 'naru', 'node', 'scripts', 'testkit'],
];

/**
 * An emulator on the host's clock needs the host's cores for itself, and so do three control-plane machines that restart. So does Compose:
 * its containers share one cgroup, to which the kernel gives as much CPU as to each detached process of another test's cluster. The client
 * tour's Chromium aborts its requests whenever another test changes the host's addresses. The comparison of workloads runs three control
 * planes.
 */
const EXCLUSIVE =
  /^test\/(?:virtual-machine\/cgroup-v2|platforms\/(?:wine|arm64)|(?:containers|runtimes)\/compose|high-availability\/(?:agreement|high-availability|released-machines)|interop\/(?:client-tour|workloads-differential))/u;

/** The system tests whose process nodes serve NodePorts on the host. Container nodes would compete for those ports. */
const PROCESS_NODES = /^test\/(?:e2e\/|compat\/compat\.)/u;

/** The files that take minutes, and would otherwise keep a stage running when all others have ended. */
const SLOWEST =
  /\/(?:container-nodes|compat|package|e2e\/(?:workloads|volumes)|field-walk-replay|long\/growth|memory-limit|controller-faults)\.test\.ts$/u;

export interface TestFile {
  /** Relative to the root. */
  readonly path: string;
  readonly suite: Suite;
  /** The directory in `test/`, or the package. */
  readonly area: string;
  /** Files with the same key are loaded into one process. */
  readonly processKey: string;
}

/**
 * Classifies a file by its path from the root. The tests of a package, or of `test/integration`, belong to the default suite and share
 * a process with others, except those in its `isolated/`, `system/` and `long/` directories. @throws Error for a directory in `test/` that has no suite
 */
export function testFileAt(path: string): TestFile {
  const [, area] = /^test\/([^/]+)/u.exec(path) ?? [];
  if (area !== undefined && area !== 'integration') {
    const suite = path.startsWith(`test/${area}/long/`) ? 'long' : suiteOfArea[area];
    if (suite === undefined)
      throw new Error(`${path} belongs to no suite: move it, or add test/${area} to scripts/test-suites.ts`);
    return { path, suite, area, processKey: path };
  }
  // A file outside the repository's test directories runs alone.
  const [, owner = path, directory] =
    /^(packages\/[^/]+|scripts)\/test\/([^/]+)/u.exec(path) ?? /^(test\/integration)\/([^/]+)/u.exec(path) ?? [];
  const suite = directory === 'system' || directory === 'long' ? directory : 'default';
  const name = basename(owner);
  const sharedKey = sharedProcesses.find((areas) => areas.includes(name))?.join(' ') ?? owner;
  return { path, suite, area: name, processKey: suite === 'default' && directory !== 'isolated' ? sharedKey : path };
}

export function allTestFiles(): readonly TestFile[] {
  const paths = globSync('{packages/*/test,scripts/test,test}/**/*.test.ts', { cwd: root });
  return paths.toSorted().map(testFileAt);
}

/** The files of the suites or, with names, those of the files, directories and areas. @throws Error for an unknown name */
export function selectFiles(chosen: readonly Suite[], names: readonly string[]): readonly TestFile[] {
  const all = allTestFiles();
  const isChosen = ({ suite }: TestFile): boolean => chosen.includes(suite);
  if (names.length === 0) return all.filter(isChosen);
  const selected = names.flatMap((name) => {
    const absolute = resolve(root, name);
    const path = absolute.startsWith(`${root}/`) ? relative(root, absolute) : absolute;
    if (statSync(absolute, { throwIfNoEntry: false })?.isFile() === true) return [testFileAt(path)];
    const files = all.filter((each) => each.area === name || each.path.startsWith(`${path}/`));
    if (files.length === 0) throw new Error(`no test file, directory or area is named ${name}`);
    return files.some(isChosen) ? files.filter(isChosen) : files;
  });
  return [...new Map(selected.map((each) => [each.path, each])).values()];
}

/**
 * Orders files for a run. Stages run one after another; a stage lists its processes, and a process lists its files. The system suite has
 * two stages. In the long suite each directory of `test/` is one. A file that needs all cores is a stage of its own.
 */
export function stagesOf(files: readonly TestFile[]): readonly (readonly (readonly TestFile[])[])[] {
  const stageKey = ({ path, suite, area }: TestFile): string => {
    if (EXCLUSIVE.test(path)) return path;
    if (suite === 'long') return path.startsWith('test/') ? area : suite;
    return PROCESS_NODES.test(path) ? 'process nodes' : suite;
  };
  // Long processes should start first. Unlike recorded times, size gives the same order on every machine. A file in `test/` starts
  // a cluster, so it counts as a medium package.
  const weightOfFile = ({ path }: TestFile): number =>
    statSync(resolve(root, path)).size +
    CLUSTER_WEIGHT * (Number(path.startsWith('test/')) + Number(SLOWEST.test(path)));
  const weightOf = (group: readonly TestFile[]): number => group.reduce((sum, each) => sum + weightOfFile(each), 0);
  return [...Map.groupBy(files, stageKey).values()].map((stage) =>
    [...Map.groupBy(stage, ({ processKey }) => processKey).values()].toSorted((a, b) => weightOf(b) - weightOf(a)),
  );
}
