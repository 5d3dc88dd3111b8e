// Finds the test files. A file's directory decides its suite, and whether it shares a process with others.
import { globSync, statSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';

const root = join(import.meta.dirname, '..');

const CLUSTER_WEIGHT = 100_000;

export const suites = ['default', 'system', 'long'] as const;
export type Suite = (typeof suites)[number];

/** The suite of each directory in `test/` whose files run in their own processes. */
const suiteOfArea: Readonly<Record<string, Suite>> = {
  docs: 'default',
  compat: 'system',
  containers: 'system',
  e2e: 'system',
  conformance: 'long',
  'high-availability': 'long',
  interop: 'long',
  platforms: 'long',
  robustness: 'long',
  runtimes: 'long',
  'virtual-machine': 'long',
};

/** An emulator needs the host's cores for itself, and so do the long tests of Compose and of a failover between four machines. */
const EXCLUSIVE = /^test\/(?:virtual-machine\/|platforms\/|runtimes\/compose|high-availability\/high-availability)/u;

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
 * a process, except those in its `isolated/`, `system/` and `long/` directories. @throws Error for a directory in `test/` that has no suite
 */
export function testFileAt(path: string): TestFile {
  const [, area] = /^test\/([^/]+)/u.exec(path) ?? [];
  if (area !== undefined && area !== 'integration') {
    const suite = suiteOfArea[area];
    if (suite === undefined)
      throw new Error(`${path} belongs to no suite: move it, or add test/${area} to scripts/test-suites.ts`);
    return { path, suite, area, processKey: path };
  }
  // A file outside the repository's test directories runs alone.
  const [, owner = path, directory] =
    /^(packages\/[^/]+|scripts)\/test\/([^/]+)/u.exec(path) ?? /^(test\/integration)\/([^/]+)/u.exec(path) ?? [];
  const suite = directory === 'system' || directory === 'long' ? directory : 'default';
  const processKey = suite === 'default' && directory !== 'isolated' ? owner : path;
  return { path, suite, area: basename(owner), processKey };
}

export function allTestFiles(): readonly TestFile[] {
  const paths = globSync('{packages/*/test,scripts/test,test}/**/*.test.ts', { cwd: root });
  return paths.toSorted().map(testFileAt);
}

/**
 * Orders files for a run. Stages run one after another; a stage lists its processes, and a process lists its files. In the system and
 * long suites each directory of `test/` is a stage, because container nodes and process nodes compete for the host's NodePorts.
 * A file that needs all cores is a stage of its own.
 */
export function stagesOf(files: readonly TestFile[]): readonly (readonly (readonly TestFile[])[])[] {
  const stageKey = ({ path, suite, area }: TestFile): string => {
    if (EXCLUSIVE.test(path)) return path;
    return suite !== 'default' && path.startsWith('test/') ? area : suite;
  };
  // Long processes should start first. Unlike recorded times, size gives the same order on every machine. A file in `test/` starts
  // a cluster, so it counts as a medium package.
  const weightOf = (group: readonly TestFile[]): number =>
    group.reduce(
      (sum, { path }) => sum + statSync(resolve(root, path)).size + (path.startsWith('test/') ? CLUSTER_WEIGHT : 0),
      0,
    );
  return [...Map.groupBy(files, stageKey).values()].map((stage) =>
    [...Map.groupBy(stage, ({ processKey }) => processKey).values()].toSorted((a, b) => weightOf(b) - weightOf(a)),
  );
}
