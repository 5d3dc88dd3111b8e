/**
 * A file per program. A process that reads its sources reads hundreds of files, and spends most of its start on that; one
 * that reads its bundle starts in half the time, and needs no package but those that the root's package.json depends on.
 *
 * Sources name files that they need at run time by subpath imports, `import.meta.resolve('#api/generated/schemas.json')`. Each
 * package's package.json says where they are for its sources, the root's for the bundles.
 */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { basename, join, relative } from 'node:path';
import { promisify } from 'node:util';
import type { BuildOptions, Plugin } from 'esbuild';

/** What a cluster consists of: packages with a `src/main.ts`. */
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

/** What is run by itself. */
const programs = [...components.map((name) => sourceOf(name)), sourceOf('naru', 'cli.ts')];

/** Other bundles by the names of their files, without the `.mjs`. */
const modules: { readonly in: string; readonly out: string }[] = [
  { ...sourceOf('component', 'process/run-bundle.ts'), out: 'internal/run-bundle' },
  { ...sourceOf('naru', 'index.ts'), out: 'index' },
  // What a pod runs, not somebody at a terminal.
  { ...sourceOf('kubelet', join('hello', 'main.ts')), out: 'internal/hello' },
  { ...sourceOf('apiserver', join('server', 'negotiation', 'yaml-worker.ts')), out: 'internal/yaml-worker' },
];

/** Libraries that are loaded with `require` at first use. */
const libraries = ['protobufjs', 'yaml'].map((name) => ({ in: name, out: `internal/${name}` }));

/** What it exports stands for the global of that name, which Node 22 lacks, in the bundles that use it. */
const missingGlobal = join(import.meta.dirname, 'async-disposable-stack.ts');

/**
 * undici's own index loads `fetch`, WebSockets, caches and mocks, too. Nothing here uses them, and every process would spend a tenth of its
 * start on them.
 */
const unusedOfUndici: Plugin = {
  name: 'unused-of-undici',
  setup: ({ onResolve, onLoad }) => {
    onResolve({ filter: /^\.\/lib\/(?:web|mock|interceptor|cache)\// }, ({ path, importer }) =>
      importer.endsWith(join('undici', 'index.js')) ? { path, namespace: 'unused' } : undefined,
    );
    onLoad({ filter: /./, namespace: 'unused' }, () => ({ contents: 'exports.CacheStorage = class {};' }));
  },
};

/** Files that went into the bundles, relative to the root, and when they were last changed. */
type Inputs = Readonly<Record<string, number>>;

const folderOf = (root: string): string => join(root, 'dist');
const inputsOf = (root: string): string => join(folderOf(root), 'inputs.json');
const outputsOf = (root: string): string[] => [
  ...programs.flatMap(({ out }) => [bundleOf(root, out), join(folderOf(root), 'internal', `${out}.cjs`)]),
  ...modules.map(({ out }) => bundleOf(root, out)),
  ...libraries.map(({ out }) => join(folderOf(root), `${out}.cjs`)),
];

/** CommonJS packages call it; a module has none. */
const banner = `const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);`;

/**
 * A program's bundle is an expression: a function, which `run-bundle.ts` calls. So V8 can be given what it has compiled before, which it
 * takes for scripts, and not for modules: no source of a program may await anything at its top.
 */
const asFunction = {
  format: 'cjs',
  banner: { js: '(function (require, importMeta) {' },
  footer: { js: '})' },
  define: Object.fromEntries(
    ['url', 'resolve', 'filename', 'dirname'].map((name) => [`import.meta.${name}`, `importMeta.${name}`]),
  ),
} as const satisfies BuildOptions;

/** The file that is run as a program, whose bundle is `contents`. */
function launcher(name: string, contents: Uint8Array): string {
  const digest = createHash('sha256').update(contents).digest('hex').slice(0, 16);
  return `import { runBundle } from './internal/run-bundle.mjs';\nrunBundle('${name}', '${digest}', import.meta);\n`;
}

function changedMs(file: string): number | undefined {
  return statSync(file, { throwIfNoEntry: false })?.mtimeMs;
}

/** Whether the checkout at `root` has bundles, and no file that went into them has changed since. */
export function hasFreshBundles(root: string): boolean {
  let inputs: Inputs;
  try {
    inputs = JSON.parse(readFileSync(inputsOf(root), 'utf8')) as Inputs;
  } catch {
    return false;
  }
  return (
    Object.entries(inputs).every(([file, ms]) => changedMs(join(root, file)) === ms) &&
    outputsOf(root).every((file) => changedMs(file) !== undefined)
  );
}

/** The commit that is checked out at `root`, with `-dirty` where files differ from it; '' where git does not know. */
async function commitOf(root: string): Promise<string> {
  const describe = ['describe', '--always', '--abbrev=40', '--exclude=*', '--dirty'];
  return await promisify(execFile)('git', describe, { cwd: root }).then(
    ({ stdout }) => stdout.trim(),
    () => '',
  );
}

/** Written next to it and renamed: other processes read whole files only. */
async function replaceFile(file: string, contents: string | Uint8Array): Promise<void> {
  const temporary = `${file}.${process.pid}`;
  await writeFile(temporary, contents);
  await rename(temporary, file);
}

/** The bundle of a component of the naru at `root`. */
export function bundleOf(root: string, component: string): string {
  return join(folderOf(root), `${component}.mjs`);
}

/**
 * Makes the bundles of the checkout at `root`, unless they are there and no file that went into them has changed since;
 * `onStart` hears of it first.
 * @throws Error when the bundler is not installed, or cannot read the sources
 */
export async function makeBundles(root: string, onStart?: () => void): Promise<void> {
  if (hasFreshBundles(root)) return;
  onStart?.();
  const startedMs = Date.now();
  const { build, stop } = await import('esbuild');
  const { dependencies } = JSON.parse(await readFile(join(root, 'package.json'), 'utf8')) as {
    readonly dependencies: Readonly<Record<string, string>>;
  };
  const common = {
    absWorkingDir: root,
    outdir: folderOf(root),
    bundle: true,
    platform: 'node',
    target: 'node22.19',
    logLevel: 'silent',
    metafile: true,
    write: false,
  } as const satisfies BuildOptions;
  try {
    const define = { NARU_COMMIT: JSON.stringify(await commitOf(root)) };
    const ours = {
      ...common,
      // The bundler is for checkouts, which have it.
      external: [...Object.keys(dependencies), 'esbuild'],
      inject: [missingGlobal],
      plugins: [unusedOfUndici],
    };
    const results = await Promise.all([
      build({
        ...ours,
        ...asFunction,
        entryPoints: programs.map((each) => ({ ...each, out: join('internal', each.out) })),
        outExtension: { '.js': '.cjs' },
        define: { ...define, ...asFunction.define },
      }),
      build({
        ...ours,
        entryPoints: modules,
        outExtension: { '.js': '.mjs' },
        format: 'esm',
        banner: { js: banner },
        define,
      }),
      build({ ...common, entryPoints: libraries, outExtension: { '.js': '.cjs' }, format: 'cjs' }),
    ]);
    const inputs = new Set([
      'package.json',
      relative(root, import.meta.filename),
      ...results.flatMap(({ metafile }) => Object.keys(metafile.inputs)),
    ]);
    const times = [...inputs].map((file) => [file, changedMs(join(root, file))] as const);
    await mkdir(join(folderOf(root), 'internal'), { recursive: true });
    for (const { path, contents } of results.flatMap(({ outputFiles }) => outputFiles)) {
      await replaceFile(path, contents);
      const name = basename(path, '.cjs');
      if (programs.some(({ out }) => out === name)) await replaceFile(bundleOf(root, name), launcher(name, contents));
    }
    // What changed meanwhile may be in the bundles or not.
    if (times.every(([, ms = 0]) => ms < startedMs))
      await replaceFile(inputsOf(root), JSON.stringify(Object.fromEntries(times)));
  } finally {
    await stop();
  }
}
