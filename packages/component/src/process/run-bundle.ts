import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { constants, Script } from 'node:vm';
import { setV8Flags } from './v8-flags.ts';

/** By then a component works, and has not yet thrown away what its start took: functions too. */
const SAVE_MS = 7000;
/** Whoever ends earlier than that has only printed something. */
const WORKED_MS = 3000;

type Body = (require: NodeJS.Require, meta: ImportMeta) => void;

/**
 * Runs a program's bundle, `internal/NAME.cjs`, with what V8 has compiled of it in an earlier run. Node's own compile cache knows only the
 * functions that are compiled while a module loads; to compile the others again takes a fifth of a cluster's start.
 *
 * `digest` is that of the bundle: V8 itself compares no more than its length. `meta` is of the file that stands for the program.
 */
export function runBundle(name: string, digest: string, meta: ImportMeta): void {
  // What was compiled is of use only with the same flags.
  setV8Flags();
  const filename = join(meta.dirname, 'internal', `${name}.cjs`);
  const folder = process.env['NODE_COMPILE_CACHE'];
  const file = folder === undefined ? undefined : join(folder, `${name}-${process.version}.code`);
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

/** Others may read it meanwhile. Where it cannot be written all goes on without. */
function writeCode(file: string, digest: string, code: Buffer): void {
  const temporary = `${file}.${process.pid}`;
  try {
    writeFileSync(temporary, Buffer.concat([Buffer.from(digest), code]));
    renameSync(temporary, file);
  } catch {
    // It is compiled again.
  }
}
