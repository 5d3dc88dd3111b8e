import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '../durable-file.ts';
import { selfSign, type KeyPairPem } from './certificate-issuing.ts';
import { DynamicTls } from './dynamic-tls.ts';
import { needsRenewal } from './renewal.ts';
import { readTlsFiles, readTlsFilesOnce, type TlsMaterial } from './tls.ts';

const VALID_YEARS = 1;
/** Allows for clients whose clocks are behind. */
const BACKDATED_MS = 300_000;

interface Subject {
  readonly commonName: string;
  readonly dnsNames: readonly string[];
  readonly ipAddresses?: readonly string[];
}

/** Creates a self-signed serving certificate that is valid for a year, by default for a new key. */
export async function newSelfSignedCertificate(
  options: Subject & { readonly nowMs: number },
  key?: string,
): Promise<KeyPairPem> {
  const { commonName, dnsNames, ipAddresses = [], nowMs } = options;
  const notBeforeMs = nowMs - BACKDATED_MS;
  const notBefore = new Date(notBeforeMs);
  return await selfSign(
    {
      subject: [{ CN: [commonName] }],
      names: [
        ...dnsNames.map((value) => ({ type: 'dns' as const, value })),
        ...ipAddresses.map((value) => ({ type: 'ip' as const, value })),
      ],
      notBeforeMs,
      notAfterMs: notBefore.setFullYear(notBefore.getFullYear() + VALID_YEARS),
      usages: ['server auth'],
    },
    key,
  );
}

/** A self-signed serving certificate in memory. Its `follow` renews it. */
export async function renewingCertificate(subject: () => Subject, now: () => number): Promise<DynamicTls> {
  const issue = async (): Promise<KeyPairPem> => await newSelfSignedCertificate({ ...subject(), nowMs: now() });
  let pair = await issue();
  return new DynamicTls(pair, async () => {
    if (needsRenewal(pair.cert, now())) pair = await issue();
    return pair;
  });
}

/**
 * Loads `NAME.crt` and `NAME.key` from a `--cert-dir`. If neither exists, it creates a self-signed pair. Its `follow` reloads
 * the files, and renews that certificate, but only when it expires, because clients may have it as their CA. A user's own files are
 * never replaced.
 * @throws Error with the path if a file cannot be read or written.
 */
export async function storedServingCertificate(
  { dir, name }: { readonly dir: string; readonly name: string },
  subject: Subject & { readonly nowMs: number },
  now: () => number = () => subject.nowMs,
): Promise<DynamicTls> {
  const files = { cert: join(dir, `${name}.crt`), key: join(dir, `${name}.key`) };
  if (!existsSync(files.cert) && !existsSync(files.key)) {
    const { cert, key } = await newSelfSignedCertificate(subject);
    await mkdir(dir, { recursive: true });
    await writeDurably(files.key, key, { mode: 0o600 });
    await writeDurably(files.cert, cert);
  }
  const read = async (): Promise<TlsMaterial> => {
    const found = await readTlsFilesOnce(files);
    const old = new X509Certificate(found.cert ?? '');
    if (old.validToDate.getTime() > now() || old.ca || !old.verify(old.publicKey)) return found;
    // The key stays, so that one atomic write replaces the pair.
    const renewed = await newSelfSignedCertificate({ ...subject, nowMs: now() }, found.key);
    if (!isRenewalOf(old, new X509Certificate(renewed.cert))) return found;
    await writeDurably(files.cert, renewed.cert);
    return renewed;
  };
  return new DynamicTls(await readTlsFiles(files), read);
}

/** Whether both have the same key, names and usages. */
function isRenewalOf(old: X509Certificate, renewed: X509Certificate): boolean {
  return (
    old.publicKey.equals(renewed.publicKey) &&
    old.subjectAltName === renewed.subjectAltName &&
    String(old.keyUsage) === String(renewed.keyUsage)
  );
}
