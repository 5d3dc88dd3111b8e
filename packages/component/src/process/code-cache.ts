/**
 * Compiles bundles with the V8 code cache from an earlier run. Node's own compile cache covers only the functions compiled during
 * module load; recompiling the rest takes a fifth of a cluster's startup time. A cache that is missing, stale, corrupt or
 * unwritable only costs time.
 */
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { constants, Script } from 'node:vm';
import { threadId } from 'node:worker_threads';
import { crc32 } from 'node:zlib';

type Body = (require: NodeJS.Require, meta: ImportMeta) => void;

export interface Bundle {
  /** The bundle is `internal/NAME.cjs`, next to its launcher. */
  readonly name: string;
  /** The bundle's hash, needed because V8 validates a cache only by source length. */
  readonly digest: string;
  /** The launcher's `import.meta`. */
  readonly meta: ImportMeta;
}

export interface CodeCacheOptions {
  readonly dir: string;
  /** Whether other users may not read the cache. Default: false. */
  readonly isPrivate?: boolean;
}

export interface CompiledBundle {
  readonly run: () => void;
  /** Saves what V8 has compiled so far. Undefined if there is no cache, or it is up to date. */
  readonly save: (() => void) | undefined;
}

export function compileBundle({ name, digest, meta }: Bundle, cache: CodeCacheOptions | undefined): CompiledBundle {
  const filename = join(meta.dirname, 'internal', `${name}.cjs`);
  const file = cache && join(cache.dir, `${name}-${process.version}.code`);
  const cachedData = file === undefined ? undefined : readCode(file, digest);
  const script = new Script(readFileSync(filename, 'utf8'), {
    filename,
    ...(cachedData === undefined ? {} : { cachedData }),
    importModuleDynamically: constants.USE_MAIN_CONTEXT_DEFAULT_LOADER,
  });
  const run = (): void => (script.runInThisContext() as Body)(createRequire(meta.url), meta);
  if (file === undefined || script.cachedDataRejected === false) return { run, save: undefined };
  const save = (): void => {
    const code = script.createCachedData();
    writeCode(file, Buffer.concat([Buffer.from(headerOf(digest, code)), code]), cache?.isPrivate === true);
  };
  return { run, save };
}

/** V8 does not check the cache's contents, and would crash on damaged ones. The length keeps the code aligned. */
function headerOf(digest: string, code: Buffer): string {
  return `${digest}${crc32(code).toString(16).padStart(8, '0')}`;
}

function readCode(file: string, digest: string): Buffer | undefined {
  try {
    const bytes = readFileSync(file);
    const headerLength = headerOf(digest, Buffer.alloc(0)).length;
    const code = bytes.subarray(headerLength);
    return bytes.toString('latin1', 0, headerLength) === headerOf(digest, code) ? code : undefined;
  } catch {
    return undefined;
  }
}

/** Writes the cache atomically, since other processes and threads may be reading or writing it. */
function writeCode(file: string, bytes: Buffer, isPrivate: boolean): void {
  const temporary = `${file}.${process.pid}.${threadId}`;
  try {
    mkdirSync(dirname(file), { recursive: true, mode: isPrivate ? 0o700 : 0o777 });
    try {
      writeFileSync(temporary, bytes, { mode: isPrivate ? 0o600 : 0o666 });
      renameSync(temporary, file);
    } finally {
      rmSync(temporary, { force: true });
    }
  } catch {
    // Ignore the failure: the next run compiles the code again.
  }
}
