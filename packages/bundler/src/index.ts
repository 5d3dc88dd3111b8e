/**
 * Bundles each program into one file. Run from source, a process spends most of its startup reading hundreds of files. A bundle
 * starts in half the time, and needs only the dependencies in the root package.json.
 *
 * Sources locate run-time files through subpath imports, such as `import.meta.resolve('#api/generated/schemas.json')`. Each
 * package's package.json maps them for its sources, and the root package.json maps them for the bundles.
 */
import { createHash } from 'node:crypto';
import { globSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { lchown, mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { basename, join, parse } from 'node:path';
import { runProgram } from '@naru/node/run-program';
import type { BuildOptions } from 'esbuild';
import { buildAll } from './build-all.ts';
import { fixLoweredUsing } from './lowered-using.ts';
import { omissions } from './omissions.ts';

/** The cluster's components. Each is a package with a `src/main.ts`. */
export const components = [
  'kv-raft',
  'apiserver',
  'controller-manager',
  'scheduler',
  'kubelet',
  'kube-proxy',
  'cluster-dns',
  'ingress',
  'metrics-server',
] as const;

const sourceOf = (name: string, file = 'main.ts'): { readonly in: string; readonly out: string } => ({
  in: join('packages', name, 'src', file),
  out: name,
});

/** The worker thread of `startCluster()`. */
const clusterWorker = { ...sourceOf('naru', join('library', 'cluster-worker.ts')), out: 'cluster-worker' };

/** The bundles with a code cache: the components, the CLI, the API server of `naru envtest --controllers`, the compact process and the worker. */
const programs = [
  ...components.map((name) => sourceOf(name)),
  sourceOf('naru', 'cli.ts'),
  { ...sourceOf('embedded', join('envtest', 'main.ts')), out: 'envtest-apiserver' },
  { ...sourceOf('embedded', join('compact', 'main.ts')), out: 'compact' },
  clusterWorker,
];

/** The entry points of the ES module bundles. `out` is the output path without `.mjs`. */
const modules: { readonly in: string; readonly out: string }[] = [
  { ...sourceOf('component', 'process/run-bundle.ts'), out: 'internal/run-bundle' },
  { ...sourceOf('naru', join('library', 'run-worker-bundle.ts')), out: 'internal/run-worker-bundle' },
  // Not in `internal`, because installation.ts expects its bundle to be directly in `dist`.
  { ...sourceOf('naru', join('library', 'guard.ts')), out: 'cluster-guard' },
  // Lets the bootstrap check the bundles without loading Node's TypeScript support.
  { ...sourceOf('bundler', 'index.ts'), out: 'internal/bundler' },
  // Internal because pods run it, not users.
  { ...sourceOf('kubelet', join('hello', 'main.ts')), out: 'internal/hello' },
  { ...sourceOf('kubelet', join('volume', 'calls', 'main.ts')), out: 'internal/volume-helper' },
  { ...sourceOf('apiserver', join('server', 'negotiation', 'yaml-worker.ts')), out: 'internal/yaml-worker' },
  { ...sourceOf('ingress', join('basic-auth', 'password-worker.ts')), out: 'internal/password-worker' },
];

/**
 * The package's entry point. It is CommonJS, because Jest loads nothing else by default. The ES module only re-exports it, so that
 * a process that uses both has one `ClusterError`.
 */
const packageEntry = { ...sourceOf('naru', 'index.ts'), out: 'index' };

/** Node 22 defines these symbols only in its main realm, and Vitest's vm pools do not pass them on. */
const disposeSymbols = `for (const name of ['dispose', 'asyncDispose']) Symbol[name] ??= Symbol.for('nodejs.' + name);`;

/** Libraries that are loaded with `require` at first use. */
const libraries = ['@grpc/grpc-js', 'protobufjs', 'yaml'].map((name) => ({
  in: name,
  out: `internal/${basename(name)}`,
}));

/** The dashboard's page, which runs in the browser. */
const pageFiles = [
  { in: 'main.tsx', out: 'page.mjs' },
  { in: 'style.css', out: 'style.css' },
  { in: 'index.html', out: 'index.html' },
  { in: 'icon.svg', out: 'icon.svg' },
];

/** Relative to the root, because this module also runs inside the command's bundle. */
const ownDir = join('packages', 'bundler', 'src');

/** The modification time of each input file of the bundles, by path relative to the root. */
type Inputs = Readonly<Record<string, number>>;

const distDirOf = (root: string): string => join(root, 'dist');
export const pageDirOf = (root: string): string => join(distDirOf(root), 'dashboard');
const inputsOf = (root: string): string => join(distDirOf(root), 'inputs.json');
const commitFileOf = (root: string): string => join(distDirOf(root), 'commit.txt');
const outputsOf = (root: string): string[] => [
  ...programs.flatMap(({ out }) => [bundleOf(root, out), join(distDirOf(root), 'internal', `${out}.cjs`)]),
  ...[packageEntry, ...modules].map(({ out }) => bundleOf(root, out)),
  ...[packageEntry, ...libraries].map(({ out }) => join(distDirOf(root), `${out}.cjs`)),
  ...pageFiles.map(({ out }) => join(pageDirOf(root), out)),
];

/** Defines `require` in ES module bundles, for the CommonJS packages that they include. */
const banner = `const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);`;

/**
 * Wraps a program's bundle in a function expression, which `run-bundle.ts` calls. This allows a V8 code cache, which V8 accepts
 * for scripts but not for modules. As a result, programs must not use top-level await.
 */
const asFunction = {
  format: 'cjs',
  banner: { js: '(function (require, importMeta) {' },
  footer: { js: '})' },
  define: Object.fromEntries(
    ['url', 'resolve', 'filename', 'dirname'].map((name) => [`import.meta.${name}`, `importMeta.${name}`]),
  ),
} as const satisfies BuildOptions;

/** The source of the executable `.mjs` file that loads the bundle `contents`. */
function launcher(name: string, contents: string): string {
  const digest = createHash('sha256').update(contents).digest('hex').slice(0, 16);
  const runner = name === clusterWorker.out ? 'run-worker-bundle' : 'run-bundle';
  return `import { runBundle } from './internal/${runner}.mjs';\nrunBundle('${name}', '${digest}', import.meta);\n`;
}

function changedMs(file: string): number | undefined {
  return statSync(file, { throwIfNoEntry: false })?.mtimeMs;
}

const readInputs = (root: string): Inputs => JSON.parse(readFileSync(inputsOf(root), 'utf8')) as Inputs;

/** The files that the bundles were built from, relative to `root`. @throws Error if there are no bundles */
export const bundledFilesOf = (root: string): readonly string[] => Object.keys(readInputs(root));

/** Whether the checkout at `root` has bundles and none of their input files has changed since the build. */
export function hasFreshBundles(root: string): boolean {
  let inputs: Inputs;
  try {
    inputs = readInputs(root);
  } catch {
    return false;
  }
  return (
    Object.entries(inputs).every(([file, ms]) => changedMs(join(root, file)) === ms) &&
    outputsOf(root).every((file) => changedMs(file) !== undefined)
  );
}

/** Whether the user has asked a checkout to run its TypeScript sources instead of the bundles, for a debugger or for coverage. */
export const isSourceRequested = (): boolean => process.env['NARU_FROM_SOURCE'] === '1';

/** The commit checked out at `root`, with `-dirty` if a tracked file is modified; '' unless `root` is the top of a git checkout. */
export async function commitOf(root: string): Promise<string> {
  // Git must not take another repository from a parent directory or from a hook's environment.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('GIT_')));
  // Without optional locks, git does not rewrite the index, which under sudo would then belong to root.
  const args = [
    '--git-dir=.git',
    '--no-optional-locks',
    'status',
    '--porcelain=v2',
    '--branch',
    '--untracked-files=no',
  ];
  const { stdout } = await runProgram('git', args, { cwd: root, env }).catch(() => ({ stdout: '' }));
  const [, commit] = /^# branch\.oid (\w+)$/mu.exec(stdout) ?? [];
  if (commit === undefined) return '';
  return /^[^#\n]/mu.test(stdout) ? `${commit}-dirty` : commit;
}

/** Marks the bundles as outdated if they name another commit than the checkout's. A commit alone changes no input file. */
export async function expireBundlesOfOtherCommit(root: string): Promise<void> {
  const bundled = await readFile(commitFileOf(root), 'utf8').catch(() => undefined);
  if (bundled !== (await commitOf(root))) await rm(inputsOf(root), { force: true });
}

/** Replaces a file atomically by renaming, so that other processes never read a partial file. */
async function replaceFile(file: string, contents: string): Promise<void> {
  const temporary = `${file}.${process.pid}`;
  await writeFile(temporary, contents);
  await rename(temporary, file);
}

/** The path of a component's bundle under `root`. */
export function bundleOf(root: string, component: string): string {
  return join(distDirOf(root), `${component}.mjs`);
}

/** The path of a program's entry file in the checkout at `root`. */
export function entryOf(root: string, program: string): string {
  return join(root, (programs.find(({ out }) => out === program) ?? sourceOf(program)).in);
}

/**
 * Builds the bundles of the checkout at `root`, unless they are up to date. Calls `onStart` before building.
 * @throws Error if the bundler is not installed or cannot read the sources
 */
export async function makeBundles(root: string, onStart?: () => void): Promise<void> {
  if (hasFreshBundles(root)) return;
  onStart?.();
  const startedMs = Date.now();
  const { build, stop } = await import('esbuild');
  const { dependencies } = JSON.parse(await readFile(join(root, 'package.json'), 'utf8')) as {
    readonly dependencies: Readonly<Record<string, string>>;
  };
  // Node 22 lacks the globals DisposableStack and AsyncDisposableStack.
  const polyfill = join(root, ownDir, 'async-disposable-stack.ts');
  const common = {
    absWorkingDir: root,
    outdir: distDirOf(root),
    bundle: true,
    platform: 'node',
    target: 'node22.19',
    logLevel: 'silent',
    metafile: true,
    write: false,
  } as const satisfies BuildOptions;
  try {
    const commit = await commitOf(root);
    const define = { NARU_COMMIT: JSON.stringify(commit) };
    const ours = {
      ...common,
      ...omissions,
      // esbuild is needed only in checkouts, where it is installed.
      external: [...Object.keys(dependencies), 'esbuild'],
      inject: [polyfill],
    };
    const results = await buildAll(build, [
      {
        ...ours,
        ...asFunction,
        entryPoints: programs.map((each) => ({ ...each, out: join('internal', each.out) })),
        outExtension: { '.js': '.cjs' },
        // Comments and indentation would add a tenth to the package. Names stay, for stack traces.
        minifyWhitespace: true,
        minifySyntax: true,
        lineLimit: 120,
        define: { ...define, ...asFunction.define },
      },
      {
        ...ours,
        entryPoints: modules,
        outExtension: { '.js': '.mjs' },
        format: 'esm',
        banner: { js: banner },
        define,
      },
      {
        ...common,
        entryPoints: [packageEntry],
        outExtension: { '.js': '.cjs' },
        format: 'cjs',
        define: { 'import.meta.filename': '__filename', 'import.meta.dirname': '__dirname' },
        inject: [polyfill],
        // The polyfill needs the symbols as it loads. A banner precedes esbuild's own directive.
        banner: { js: `'use strict';\n${disposeSymbols}` },
      },
      {
        ...common,
        entryPoints: libraries,
        outExtension: { '.js': '.cjs' },
        format: 'cjs',
      },
      {
        ...common,
        entryPoints: pageFiles.map((each) => ({
          in: join('packages', 'dashboard', 'page', each.in),
          out: parse(each.out).name,
        })),
        outdir: pageDirOf(root),
        outExtension: { '.js': '.mjs' },
        loader: { '.html': 'copy', '.svg': 'copy' },
        platform: 'browser',
        target: 'es2023',
        format: 'esm',
        charset: 'utf8',
        jsx: 'automatic',
        jsxImportSource: 'preact',
      },
    ]);
    const inputs = new Set([
      'package.json',
      ...readdirSync(join(root, ownDir)).map((name) => join(ownDir, name)),
      ...results.flatMap(({ metafile }) => Object.keys(metafile.inputs)),
    ]);
    const times = [...inputs].map((file) => [file, changedMs(join(root, file))] as const);
    for (const dir of [join(distDirOf(root), 'internal'), pageDirOf(root)]) await mkdir(dir, { recursive: true });
    for (const { path, contents: bytes } of results.flatMap(({ outputFiles }) => outputFiles)) {
      const contents = fixLoweredUsing(new TextDecoder().decode(bytes));
      await replaceFile(path, contents);
      const name = basename(path, '.cjs');
      if (programs.some(({ out }) => out === name)) await replaceFile(bundleOf(root, name), launcher(name, contents));
    }
    await replaceFile(bundleOf(root, packageEntry.out), `export * from './${packageEntry.out}.cjs';\n`);
    await replaceFile(commitFileOf(root), commit);
    // An input that changed during the build may be missing from the bundles, so do not mark them as fresh.
    if (times.every(([, ms = 0]) => ms < startedMs))
      await replaceFile(inputsOf(root), JSON.stringify(Object.fromEntries(times)));
    await restoreOwner(root);
  } finally {
    await stop();
  }
}

/** After `sudo naru`, the checkout's owner must still be able to replace the files in dist/. */
export async function restoreOwner(root: string): Promise<void> {
  const { uid, gid } = statSync(root);
  if (process.getuid?.() !== 0 || uid === 0) return;
  // A concurrent build may rename its temporary files.
  for (const name of globSync(['dist', 'dist/**'], { cwd: root }))
    await lchown(join(root, name), uid, gid).catch(() => undefined);
}
