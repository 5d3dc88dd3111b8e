import { compileBundle, type Bundle } from './code-cache.ts';
import { setV8Flags } from './v8-flags.ts';
import { restartWithoutYarnLoader } from './yarn-loader.ts';

/** When to save the code cache: after a component has started, but before V8 discards the bytecode of its startup functions. */
const SAVE_MS = 7000;
/** A component that exits sooner has only printed something, so its code cache is not worth saving. */
const WORKED_MS = 1000;

/**
 * The built-in modules that every program uses. They are loaded before the V8 flags change, because V8 then rejects Node's embedded code
 * cache and compiles them from source.
 */
const builtins = [
  'assert',
  'child_process',
  'cluster',
  'crypto',
  'dns',
  'fs/promises',
  'http2',
  'https',
  'os',
  'perf_hooks',
  'stream/promises',
  'timers/promises',
];

/** Runs a component's bundle, with the code cache in NODE_COMPILE_CACHE. The arguments are the members of `Bundle`. */
export function runBundle(name: string, digest: string, meta: ImportMeta): void {
  runProgram({ name, digest, meta }, { dir: process.env['NODE_COMPILE_CACHE'], workedMs: WORKED_MS });
}

/** Runs a program's bundle with the code cache in `dir`, if any. The cache is saved only by a run of at least `workedMs`. */
export function runProgram(
  bundle: Bundle,
  { dir, workedMs }: { readonly dir: string | undefined; readonly workedMs: number },
): void {
  // `naru explore` runs the user's operator, which needs the loader.
  if (bundle.name !== 'naru' || process.argv[2] !== 'explore') restartWithoutYarnLoader(process.env);
  for (const each of builtins) process.getBuiltinModule(each);
  // Set the flags before compiling: V8 rejects a code cache that was created with different flags.
  setV8Flags();
  const { run, save } = compileBundle(bundle, dir === undefined ? undefined : { dir });
  if (save !== undefined) {
    const startedMs = performance.now();
    let isSaved = false;
    const saveOnce = (): void => {
      if (isSaved || performance.now() - startedMs < workedMs) return;
      isSaved = true;
      save();
    };
    setTimeout(saveOnce, SAVE_MS).unref();
    process.once('exit', saveOnce);
  }
  run();
}
