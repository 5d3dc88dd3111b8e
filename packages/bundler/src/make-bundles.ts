import { createHash } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { mkdir, readFile } from 'node:fs/promises';
import { basename, join, parse } from 'node:path';
import type { BuildOptions } from 'esbuild';
import { buildAll } from './build-all.ts';
import { commitOf } from './commit.ts';
import { replaceFile, restoreOwner } from './dist-files.ts';
import { hasFreshBundles, recordBuild } from './freshness.ts';
import { fixLoweredUsing } from './lowered-using.ts';
import { omissions } from './omissions.ts';
import {
  bundleOf,
  clusterWorker,
  distDirOf,
  libraries,
  modules,
  packageEntry,
  pageDirOf,
  pageFiles,
  programs,
} from './programs.ts';

/** Relative to the root, because this module also runs inside the command's bundle. */
const ownDir = join('packages', 'bundler', 'src');

/** Node 22 defines these symbols only in its main realm, and Vitest's vm pools do not pass them on. */
const disposeSymbols = `for (const name of ['dispose', 'asyncDispose']) Symbol[name] ??= Symbol.for('nodejs.' + name);`;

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

/** Comments and indentation would add a tenth to the package. Names stay, for stack traces. */
const minified = { minifyWhitespace: true, minifySyntax: true, lineLimit: 200 } as const satisfies BuildOptions;

/** The programs that have a runner of their own. */
const runners: Readonly<Record<string, string>> = { naru: 'run-cli-bundle', [clusterWorker.out]: 'run-worker-bundle' };

/** The source of the executable `.mjs` file that loads the bundle `contents`. */
function launcher(name: string, contents: string): string {
  const digest = createHash('sha256').update(contents).digest('hex').slice(0, 16);
  const runner = runners[name] ?? 'run-bundle';
  return `import { runBundle } from './internal/${runner}.mjs';\nrunBundle('${name}', '${digest}', import.meta);\n`;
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
        ...minified,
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
        ...minified,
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
    for (const dir of [join(distDirOf(root), 'internal'), pageDirOf(root)]) await mkdir(dir, { recursive: true });
    for (const { path, contents: bytes } of results.flatMap(({ outputFiles }) => outputFiles)) {
      const contents = fixLoweredUsing(new TextDecoder().decode(bytes));
      await replaceFile(path, contents);
      const name = basename(path, '.cjs');
      if (programs.some(({ out }) => out === name)) await replaceFile(bundleOf(root, name), launcher(name, contents));
    }
    await replaceFile(bundleOf(root, packageEntry.out), `export * from './${packageEntry.out}.cjs';\n`);
    await recordBuild(root, { commit, inputs, startedMs });
    await restoreOwner(root);
  } finally {
    await stop();
  }
}
