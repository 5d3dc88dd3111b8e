/** Reads and writes the files that hold certificates and keys. */
import { createPrivateKey } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { encodePrivateKey, writeAllDurably, writeDurably, type KeyPairPem } from '@naru/component';
import { RefusedError } from '../base/errors.ts';

const PRIVATE_MODE = 0o600;
const PUBLIC_MODE = 0o644;

/** Undefined if the file does not exist. @throws RefusedError if it cannot be read */
export async function readPem(path: string): Promise<string | undefined> {
  return await readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw new RefusedError(`failed to read ${path}: ${error.message}`, { cause: error });
  });
}

export async function writePrivate(path: string, text: string): Promise<void> {
  await writeDurably(path, text, { mode: PRIVATE_MODE });
}

export async function writePublic(path: string, text: string): Promise<void> {
  await writeDurably(path, text, { mode: PUBLIC_MODE });
}

/** Writes `PATH.key`, then `PATH.crt`. */
export async function writePair(path: string, pair: KeyPairPem): Promise<void> {
  await writeAllDurably(dirname(path), [
    { name: `${basename(path)}.key`, text: pair.key, mode: PRIVATE_MODE },
    { name: `${basename(path)}.crt`, text: pair.cert, mode: PUBLIC_MODE },
  ]);
}

/**
 * Converts a key that is stored as PKCS#8, in its own file or in a kubeconfig. The rest of the file stays.
 * @returns the key as it is now stored
 */
export async function convertKey(path: string, key: string): Promise<string> {
  if (!key.startsWith('-----BEGIN PRIVATE KEY-----')) return key;
  const converted = encodePrivateKey(createPrivateKey(key));
  const base64 = (pem: string): string => Buffer.from(pem).toString('base64');
  const before = (await readPem(path)) ?? '';
  const after = before.replace(key, converted).replaceAll(base64(key), base64(converted));
  if (after !== before) await writePrivate(path, after);
  return converted;
}
