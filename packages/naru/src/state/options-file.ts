/** cluster.json and node.json: the options that a data directory was last started with. */
import { existsSync } from 'node:fs';
import { chmod, readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { shellWord, UsageError, writeDurably } from '@naru/component';
import { validate, type NamedSchema } from '@naru/component/configuration';
import { formatJson } from './json-file.ts';

/**
 * The backup copy of an options file, written at each start. Users edit the original, and `down` and `reset` must work even if
 * they break it.
 */
export const lastGoodOf = (path: string): string => `${path}.last-good`;

interface Saved {
  /** The data directory at the time of saving. */
  readonly dataDir?: string;
}

/** The options may hold credentials. An unchanged file is not written, so that a supervisor can take over on a full disk. */
export async function writeOptionsFile(path: string, options: Required<Saved>): Promise<void> {
  const text = formatJson(options);
  for (const each of [path, lastGoodOf(path)])
    if ((await readFile(each, 'utf8').catch(() => undefined)) === text) await chmod(each, 0o600);
    else await writeDurably(each, text, { mode: 0o600 });
}

/**
 * Reads an options file; undefined if it does not exist. Paths inside the data directory are rewritten if it was moved or copied.
 * @param remedy the advice to print for a damaged file that has no good copy
 * @throws UsageError that names the file, the field and the remedy
 */
export async function readOptionsFile<T extends Saved>(
  path: string,
  schema: NamedSchema<T>,
  remedy: string,
): Promise<T | undefined> {
  try {
    return await read(path, schema);
  } catch (error) {
    // A file that cannot be read, such as another user's, is not damaged.
    if ((((error as Error).cause ?? error) as NodeJS.ErrnoException).code !== undefined) throw error;
    const copy = lastGoodOf(path);
    const hasCopy = (await read(copy, schema).catch(() => undefined)) !== undefined;
    const advice = hasCopy ? `restore the options of the last start: cp ${shellWord(copy)} ${shellWord(path)}` : remedy;
    throw new UsageError(`${(error as Error).message}\nCorrect the file, or ${advice}`, { cause: error });
  }
}

/** Like `readOptionsFile`, but reads the last good copy if the file is damaged; undefined if the copy is damaged too. */
export async function readLastGood<T extends Saved>(path: string, schema: NamedSchema<T>): Promise<T | undefined> {
  if (!existsSync(path)) return undefined;
  return await read(path, schema).catch(async () => await read(lastGoodOf(path), schema).catch(() => undefined));
}

async function read<T extends Saved>(path: string, schema: NamedSchema<T>): Promise<T | undefined> {
  let value: unknown;
  try {
    value = JSON.parse(await readFile(path, 'utf8'));
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
    if (code === 'EACCES') throw error;
    throw new UsageError(`${path}: ${message}`, { cause: error });
  }
  const options = validate(schema, value, { source: path });
  return options.dataDir === undefined ? options : relocate(options, { from: options.dataDir, to: dirname(path) });
}

/** Moves paths under `from` to `to`, whether they are whole values or follow the `=` of a flag. */
export function relocate<T>(options: T, { from, to }: { readonly from: string; readonly to: string }): T {
  const rewrite = (_key: string, value: unknown): unknown => {
    if (typeof value !== 'string') return value;
    const start = value.startsWith('/') ? 0 : value.indexOf('=') + 1;
    return `${value}/`.startsWith(`${from}/`, start)
      ? value.slice(0, start) + to + value.slice(start + from.length)
      : value;
  };
  return JSON.parse(JSON.stringify(options), rewrite) as T;
}
