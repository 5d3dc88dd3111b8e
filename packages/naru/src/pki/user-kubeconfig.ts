/** Reads and changes a kubeconfig that belongs to the user, as kubectl does. */
import { constants } from 'node:fs';
import { appendFile, mkdir, open, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { isJsonObject } from '@naru/api';
import { messageOf, type Kubeconfig } from '@naru/component';
import { decodeText, decodeYaml, editYaml } from '@naru/component/configuration';
import { until } from '@naru/component/poll';
import { RefusedError } from '../base/errors.ts';

const LOCK_WAIT_MS = 2000;

function parse(text: string): Kubeconfig {
  const { value, duplicates } = decodeYaml(text);
  const config = value ?? { apiVersion: 'v1', kind: 'Config' };
  if (!isJsonObject(config) || (config['kind'] ?? 'Config') !== 'Config') throw new Error('not a kubeconfig');
  if (duplicates.length > 0) throw new Error(`duplicate keys: ${duplicates.join(', ')}`);
  const lists = ['clusters', 'users', 'contexts'].map((section) => {
    const list = config[section] ?? [];
    if (!Array.isArray(list) || !list.every(isJsonObject)) throw new Error(`${section}: must be a list of objects`);
    return [section, list];
  });
  return { ...config, ...Object.fromEntries(lists) } as Kubeconfig;
}

/** A missing file counts as empty. @throws RefusedError if the file is unreadable or invalid */
export async function readUserKubeconfig(
  path: string,
): Promise<{ readonly text: string; readonly config: Kubeconfig }> {
  try {
    const text = decodeText(await readFile(path));
    return { text, config: parse(text) };
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return { text: '', config: parse('') };
    throw new RefusedError(`failed to read ${path}: ${messageOf(cause)}`, { cause });
  }
}

/** Takes kubectl's lock, which is the file `PATH.lock`. */
async function lock(path: string): Promise<AsyncDisposable> {
  const file = `${path}.lock`;
  const create = async (): Promise<boolean> =>
    await writeFile(file, '', { flag: 'wx' }).then(
      () => true,
      (error: NodeJS.ErrnoException) => (error.code === 'EEXIST' ? false : Promise.reject(error)),
    );
  if (await until(create, LOCK_WAIT_MS)) return { [Symbol.asyncDispose]: async () => await rm(file, { force: true }) };
  throw new Error(`it is locked; if no other program is changing it, delete ${file}`);
}

/** Writes in place, which keeps the file's mode, owner, links and mounts. It grows first, so that a full disk leaves the old content. */
async function overwrite(path: string, bytes: Buffer): Promise<void> {
  await using file = await open(path, constants.O_WRONLY | constants.O_CREAT, 0o600);
  const { size } = await file.stat();
  await appendFile(path, '\n'.repeat(Math.max(0, bytes.length - size))).catch(async (error: unknown) => {
    await file.truncate(size);
    throw error;
  });
  await file.writeFile(bytes);
  await file.truncate(bytes.length);
  await file.sync();
}

/** @returns whether the file has changed @throws RefusedError */
export async function updateUserKubeconfig(path: string, update: (config: Kubeconfig) => Kubeconfig): Promise<boolean> {
  const before = (await readUserKubeconfig(path)).config;
  if (isDeepStrictEqual(update(before), before)) return false;
  try {
    await mkdir(dirname(path), { recursive: true, mode: 0o755 });
    await using _lock = await lock(path);
    const { text, config } = await readUserKubeconfig(path);
    await overwrite(path, Buffer.from(editYaml(text, { ...update(config) })));
    return true;
  } catch (cause) {
    throw new RefusedError(`failed to update ${path}: ${messageOf(cause)}`, { cause });
  }
}
