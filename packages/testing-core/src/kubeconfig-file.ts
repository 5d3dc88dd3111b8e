import { randomUUID } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { guardTemporary } from '@naru/node';

/** The files of clusters that have not been stopped. They share one exit listener, since Node warns of more than ten. */
const written = new Set<string>();

function removeAll(): void {
  for (const path of written) rmSync(path, { force: true });
}

/** A temporary kubeconfig file. It is written at first use. */
export class KubeconfigFile {
  readonly #path = join(tmpdir(), `naru-${randomUUID()}.kubeconfig`);
  /** Undefined once the file has been written or removed. */
  #text: string | undefined;
  #guard: Disposable | undefined;

  constructor(text: string) {
    this.#text = text;
  }

  get path(): string {
    if (this.#text !== undefined) {
      this.#guard ??= guardTemporary(this.#path);
      writeFileSync(this.#path, this.#text, { mode: 0o600, flag: 'wx' });
      this.#text = undefined;
      if (written.size === 0) process.on('exit', removeAll);
      written.add(this.#path);
    }
    return this.#path;
  }

  remove(): void {
    this.#text = undefined;
    if (!written.delete(this.#path)) return;
    if (written.size === 0) process.off('exit', removeAll);
    rmSync(this.#path, { force: true });
    this.#guard?.[Symbol.dispose]();
  }
}
