import { X509Certificate } from 'node:crypto';
import { mkdir, readFile, rename, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { isKeyPair, syncDirectory, writeDurably, type KeyPairPem } from '@naru/component';

/** The certificate's validity period. */
export function validityOf({ cert }: KeyPairPem): { readonly notBeforeMs: number; readonly notAfterMs: number } {
  const { validFrom, validTo } = new X509Certificate(cert);
  return { notBeforeMs: Date.parse(validFrom), notAfterMs: Date.parse(validTo) };
}

/**
 * Stores the kubelet's issued certificates in upstream's layout: `NAME-TIME.pem` holds a certificate and its key, and
 * `NAME-current.pem` is a symlink to the newest file.
 */
export class CertificateStore {
  readonly #dir: string;
  readonly #name: string;

  constructor(dir: string, name: 'kubelet-client' | 'kubelet-server') {
    this.#dir = dir;
    this.#name = name;
  }

  /** Path of the symlink to the newest certificate. */
  get current(): string {
    return join(this.#dir, `${this.#name}-current.pem`);
  }

  /** Both fields hold the whole file, with certificate and key. Undefined if it is missing or damaged, so that a new one is requested. */
  async read(): Promise<KeyPairPem | undefined> {
    const pem = await readFile(this.current, 'utf8').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return undefined;
      throw error;
    });
    return pem === undefined || !isKeyPair({ cert: pem, key: pem }) ? undefined : { cert: pem, key: pem };
  }

  async write({ cert, key }: KeyPairPem, nowMs: number): Promise<void> {
    await mkdir(this.#dir, { recursive: true });
    const time = new Date(nowMs).toISOString().slice(0, 19).replaceAll(/[T:]/gu, '-');
    const file = `${this.#name}-${time}.pem`;
    await writeDurably(join(this.#dir, file), `${cert.trimEnd()}\n${key.trimEnd()}\n`, { mode: 0o600 });
    const link = `${this.current}.${process.pid}`;
    await rm(link, { force: true });
    await symlink(file, link);
    await rename(link, this.current);
    await syncDirectory(this.#dir);
  }
}
