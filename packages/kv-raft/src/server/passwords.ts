import { randomBytes, scrypt, timingSafeEqual, type ScryptOptions } from 'node:crypto';
import { promisify } from 'node:util';
import { concurrencyLimit } from '@naru/component';
import { EtcdError } from '@naru/etcd';

/**
 * Hash format: "$scrypt$ln=" log2(N) ",r=8,p=1$" salt "$" key, with salt and key in base64. scrypt is built into Node and runs
 * off the main thread. etcd's bcrypt would need a library and, in JavaScript, block the event loop for about 100 ms.
 */
const BLOCK_SIZE = 8;
const SALT_BYTES = 16;
const KEY_BYTES = 32;
/** scrypt's N is 2^(--bcrypt-cost + COST_OFFSET), so that a given cost takes about as long as in bcrypt. */
const COST_OFFSET = 4;
export const BCRYPT_COST_DEFAULT = 10;
export const BCRYPT_COST_MIN = 4;
/** Hashing at this cost takes 256 MiB of memory. */
export const BCRYPT_COST_MAX = 14;

/** Maximum number of concurrent hashes. They use a lot of memory, and compete with disk I/O for the thread pool. */
const RUNNING_MAX = 1;
/** Maximum number of queued hash requests. */
const WAITING_MAX = 100;

const deriveKey = promisify<string, Buffer, number, ScryptOptions, Buffer>(scrypt);

/** Hashes and verifies passwords, one at a time. */
export class Passwords {
  readonly #logN: number;
  readonly #inTurn = concurrencyLimit(RUNNING_MAX);
  #pending = 0;

  constructor(options: { readonly bcryptCost: number }) {
    this.#logN = options.bcryptCost + COST_OFFSET;
  }

  /** @throws EtcdError tooManyRequests */
  async hash(password: string): Promise<string> {
    const salt = randomBytes(SALT_BYTES);
    const key = await this.#derive(password, salt, this.#logN);
    return `$scrypt$ln=${this.#logN},r=${BLOCK_SIZE},p=1$${salt.toString('base64')}$${key.toString('base64')}`;
  }

  /** @throws EtcdError tooManyRequests */
  async matches(password: string, hash: string): Promise<boolean> {
    const [, logN, salt, key] = /^\$scrypt\$ln=(\d+),r=8,p=1\$([^$]+)\$([^$]+)$/u.exec(hash) ?? [];
    if (logN === undefined || salt === undefined || key === undefined) return false;
    const derived = await this.#derive(password, Buffer.from(salt, 'base64'), Number(logN));
    return timingSafeEqual(derived, Buffer.from(key, 'base64'));
  }

  async #derive(password: string, salt: Buffer, logN: number): Promise<Buffer> {
    if (this.#pending >= RUNNING_MAX + WAITING_MAX) throw new EtcdError('tooManyRequests');
    const N = 2 ** logN;
    const options = { N, r: BLOCK_SIZE, p: 1, maxmem: 256 * N * BLOCK_SIZE };
    this.#pending++;
    return await this.#inTurn(async () => await deriveKey(password, salt, KEY_BYTES, options)).finally(
      () => this.#pending--,
    );
  }
}
