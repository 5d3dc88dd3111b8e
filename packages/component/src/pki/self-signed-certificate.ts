import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '../durable-file.ts';
import { selfSign, type KeyPairPem } from './certificate-issuing.ts';
import { DynamicTls } from './dynamic-tls.ts';

const VALID_YEARS = 1;
/** Allows for clients whose clocks are behind. */
const BACKDATED_MS = 300_000;

/** Creates a key and a self-signed serving certificate that is valid for a year. */
export async function newSelfSignedCertificate(options: {
  readonly commonName: string;
  readonly dnsNames: readonly string[];
  readonly ipAddresses?: readonly string[];
  readonly nowMs: number;
}): Promise<KeyPairPem> {
  const { commonName, dnsNames, ipAddresses = [], nowMs } = options;
  const notBeforeMs = nowMs - BACKDATED_MS;
  const notBefore = new Date(notBeforeMs);
  return await selfSign({
    subject: [{ CN: [commonName] }],
    names: [
      ...dnsNames.map((value) => ({ type: 'dns' as const, value })),
      ...ipAddresses.map((value) => ({ type: 'ip' as const, value })),
    ],
    notBeforeMs,
    notAfterMs: notBefore.setFullYear(notBefore.getFullYear() + VALID_YEARS),
    usages: ['server auth'],
  });
}

/**
 * Loads `NAME.crt` and `NAME.key` from a `--cert-dir`. If neither exists, it creates a self-signed pair. Existing files are never
 * replaced, since they may be the user's.
 * @throws Error with the path if a file cannot be read or written.
 */
export async function storedServingCertificate(
  { dir, name }: { readonly dir: string; readonly name: string },
  subject: Parameters<typeof newSelfSignedCertificate>[0],
): Promise<DynamicTls> {
  const files = { cert: join(dir, `${name}.crt`), key: join(dir, `${name}.key`) };
  if (!existsSync(files.cert) && !existsSync(files.key)) {
    const { cert, key } = await newSelfSignedCertificate(subject);
    await mkdir(dir, { recursive: true });
    await writeDurably(files.key, key, { mode: 0o600 });
    await writeDurably(files.cert, cert);
  }
  return await DynamicTls.ofFiles(files);
}
