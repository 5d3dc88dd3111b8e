import { createPrivateKey, X509Certificate } from 'node:crypto';
import { mkdir, readFile, rename, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectory, writeDurably } from '@naru/component';

/** Texts for node:tls: both are the whole file, of which each takes what it needs. */
export interface StoredPair {
  readonly cert: string;
  readonly key: string;
}

/** When a certificate is good. */
export function validityOf({ cert }: StoredPair): { readonly notBeforeMs: number; readonly notAfterMs: number } {
  const { validFrom, validTo } = new X509Certificate(cert);
  return { notBeforeMs: Date.parse(validFrom), notAfterMs: Date.parse(validTo) };
}

/** Whether both parse, and the key is the certificate's. */
export function isKeyPair({ cert, key }: StoredPair): boolean {
  try {
    return new X509Certificate(cert).checkPrivateKey(createPrivateKey(key));
  } catch {
    return false;
  }
}

/**
 * Certificates that were issued to this kubelet, as upstream keeps them: `NAME-TIME.pem` has certificate and key, and
 * `NAME-current.pem` leads to the newest.
 */
export class CertificateStore {
  readonly #dir: string;
  readonly #name: string;

  constructor(dir: string, name: 'kubelet-client' | 'kubelet-server') {
    this.#dir = dir;
    this.#name = name;
  }

  /** The file that always has the newest. */
  get current(): string {
    return join(this.#dir, `${this.#name}-current.pem`);
  }

  /** Undefined if there is none yet, or if it is damaged: either way a new one must be requested. */
  async read(): Promise<StoredPair | undefined> {
    const pem = await readFile(this.current, 'utf8').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return undefined;
      throw error;
    });
    return pem === undefined || !isKeyPair({ cert: pem, key: pem }) ? undefined : { cert: pem, key: pem };
  }

  async write({ cert, key }: StoredPair, nowMs: number): Promise<void> {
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
