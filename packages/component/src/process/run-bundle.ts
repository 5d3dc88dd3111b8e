import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { constants, Script } from 'node:vm';
import { setV8Flags } from './v8-flags.ts';

/** When to save the code cache: after a component has started, but before V8 discards the bytecode of its startup functions. */
const SAVE_MS = 7000;
/** A process that exits sooner has only printed something, so its code cache is not worth saving. */
const WORKED_MS = 3000;

type Body = (require: NodeJS.Require, meta: ImportMeta) => void;

/**
 * Runs a program's bundle, `internal/NAME.cjs`, with the V8 code cache from an earlier run. Node's own compile cache covers only
 * the functions compiled during module load; recompiling the rest takes a fifth of a cluster's startup time.
 *
 * `digest` is the bundle's hash, needed because V8 validates a cache only by source length. `meta` is the launcher's
 * `import.meta`.
 */
export function runBundle(name: string, digest: string, meta: ImportMeta): void {
  // Set the flags first: V8 rejects a code cache that was created with different flags.
  setV8Flags();
  const filename = join(meta.dirname, 'internal', `${name}.cjs`);
  const cacheDir = process.env['NODE_COMPILE_CACHE'];
  const file = cacheDir === undefined ? undefined : join(cacheDir, `${name}-${process.version}.code`);
  const cachedData = file === undefined ? undefined : readCode(file, digest);
  const script = new Script(readFileSync(filename, 'latin1'), {
    filename,
    ...(cachedData === undefined ? {} : { cachedData }),
    importModuleDynamically: constants.USE_MAIN_CONTEXT_DEFAULT_LOADER,
  });
  if (file !== undefined && (cachedData === undefined || script.cachedDataRejected === true)) {
    let isSaved = false;
    const save = (): void => {
      if (isSaved || performance.now() < WORKED_MS) return;
      isSaved = true;
      writeCode(file, digest, script.createCachedData());
    };
    setTimeout(save, SAVE_MS).unref();
    process.once('exit', save);
  }
  (script.runInThisContext() as Body)(createRequire(meta.url), meta);
}

function readCode(file: string, digest: string): Buffer | undefined {
  try {
    const bytes = readFileSync(file);
    return bytes.toString('latin1', 0, digest.length) === digest ? bytes.subarray(digest.length) : undefined;
  } catch {
    return undefined;
  }
}

/** Writes the cache atomically, since other processes may be reading it. */
function writeCode(file: string, digest: string, code: Buffer): void {
  const temporary = `${file}.${process.pid}`;
  try {
    writeFileSync(temporary, Buffer.concat([Buffer.from(digest), code]));
    renameSync(temporary, file);
  } catch {
    // Ignore the failure: the next run compiles the code again.
  }
}
