/** Verifies passwords against the hashes of htpasswd files. Most schemes are slow by design, so this runs in a worker thread. */
import { hash, timingSafeEqual } from 'node:crypto';
import { compareSync } from 'bcryptjs';
import type { PasswordHash } from '../plan/request/htpasswd.ts';

const SHA1_BYTES = 20;
const MD5_ROUNDS = 1000;
const NOTHING = Buffer.alloc(0);
const CRYPT_ALPHABET = './0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz';

const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');
const digestOf = (algorithm: string, ...parts: readonly Buffer[]): Buffer =>
  hash(algorithm, Buffer.concat(parts), 'buffer');
/** Repeats or truncates `block` to `length` bytes. */
const stretch = (block: Buffer, length: number): Buffer => (length === 0 ? NOTHING : Buffer.alloc(length, block));
/** Compares digests, so that the time depends on neither the contents nor a difference in length. */
const isEqual = (a: Buffer, b: Buffer): boolean => timingSafeEqual(digestOf('sha256', a), digestOf('sha256', b));

export function verifyPassword(password: Buffer, stored: PasswordHash): boolean {
  switch (stored.scheme) {
    case 'plain':
      return isEqual(password, bytes(stored.digest));
    case 'bcrypt':
      return compareSync(password.toString(), stored.digest);
    case 'sha1': {
      const decoded = Buffer.from(stored.digest, 'base64');
      return isEqual(digestOf('sha1', password, decoded.subarray(SHA1_BYTES)), decoded.subarray(0, SHA1_BYTES));
    }
    case 'md5-crypt':
      return isEqual(md5Crypt(password, stored), bytes(stored.digest));
    default:
      return isEqual(shaCrypt(password, stored), bytes(stored.digest));
  }
}

/** One part for each bit of `length`, lowest first. */
function byBits(length: number, parts: { readonly one: Buffer; readonly zero: Buffer }): Buffer[] {
  const chosen: Buffer[] = [];
  for (let rest = length; rest > 0; rest >>= 1) chosen.push(rest % 2 === 1 ? parts.one : parts.zero);
  return chosen;
}

/** The key stretching loop that MD5-crypt and SHA-crypt share. */
function iterate(
  start: Buffer,
  { algorithm, password, salt, rounds }: { algorithm: string; password: Buffer; salt: Buffer; rounds: number },
): Buffer {
  let digest = start;
  for (let i = 0; i < rounds; i++) {
    const [first, last] = i % 2 === 1 ? [password, digest] : [digest, password];
    digest = digestOf(algorithm, first, i % 3 === 0 ? NOTHING : salt, i % 7 === 0 ? NOTHING : password, last);
  }
  return digest;
}

/** crypt's base64. Each group lists byte positions, most significant first, and is written lowest bits first. */
function encode(digest: Buffer, groups: readonly (readonly number[])[]): Buffer {
  let text = '';
  for (const group of groups) {
    const value = group.reduce((sum, at) => sum * 256 + (digest[at] ?? 0), 0);
    for (let i = 0; i <= group.length; i++) text += CRYPT_ALPHABET.charAt((value >> (6 * i)) % 64);
  }
  return bytes(text);
}

/** FreeBSD's MD5-crypt. Apache's apr1 differs only in the magic string. */
function md5Crypt(password: Buffer, stored: { readonly magic: string; readonly salt: string }): Buffer {
  const salt = bytes(stored.salt);
  const alternate = stretch(digestOf('md5', password, salt, password), password.length);
  const bits = byBits(password.length, { one: Buffer.alloc(1), zero: password.subarray(0, 1) });
  const start = digestOf('md5', password, bytes(stored.magic), salt, alternate, ...bits);
  const digest = iterate(start, { algorithm: 'md5', password, salt, rounds: MD5_ROUNDS });
  return encode(digest, [[0, 6, 12], [1, 7, 13], [2, 8, 14], [3, 9, 15], [4, 10, 5], [11]]);
}

/** glibc's SHA-crypt. */
function shaCrypt(password: Buffer, stored: Extract<PasswordHash, { readonly rounds: number }>): Buffer {
  const isShort = stored.scheme === 'sha256-crypt';
  const algorithm = isShort ? 'sha256' : 'sha512';
  const salt = bytes(stored.salt);
  const alternate = digestOf(algorithm, password, salt, password);
  const bits = byBits(password.length, { one: alternate, zero: password });
  const start = digestOf(algorithm, password, salt, stretch(alternate, password.length), ...bits);
  const derive = (part: Buffer, times: number): Buffer =>
    stretch(digestOf(algorithm, stretch(part, part.length * times)), part.length);
  const digest = iterate(start, {
    algorithm,
    password: derive(password, password.length),
    salt: derive(salt, 16 + (start[0] ?? 0)),
    rounds: stored.rounds,
  });
  // Group i takes byte i of each third of the digest, rotated by i: to the right for SHA-256, to the left for SHA-512.
  const third = Math.floor(digest.length / 3);
  const groups = Array.from({ length: third }, (_, i) =>
    [0, 1, 2].map((k) => i + third * ((k + (isShort ? 2 * i : i)) % 3)),
  );
  return encode(digest, [...groups, isShort ? [31, 30] : [63]]);
}
