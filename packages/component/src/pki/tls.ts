import { createPrivateKey, X509Certificate } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { createSecureContext, getCACertificates, setDefaultCACertificates } from 'node:tls';
import { attempt } from '@naru/api/attempt';
import { messageOf } from '../message-of.ts';
import { keyTypeOf, parsePrivateKey } from './keys.ts';
import { pemBlocks } from './pem.ts';
import { readAsciiText } from '../configuration/read-file.ts';

/** Paths of PEM files, as given by flags. */
export interface TlsFiles {
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/** PEM-encoded TLS material for node:tls, undici and fastify. */
export interface TlsMaterial {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
}

/** @throws Error if the bundle has no certificate, or an invalid one. */
export function certificatesOf(pem: string): X509Certificate[] {
  // OpenSSL, which gets the same text, skips byte order marks.
  const blocks = pemBlocks(pem.replaceAll('\uFEFF', ''));
  const certificates = blocks.flatMap(({ type, bytes }) => (type === 'CERTIFICATE' ? new X509Certificate(bytes) : []));
  if (certificates.length === 0) throw new Error('no certificate found');
  return certificates;
}

export class InvalidTlsError extends Error {
  override readonly name = 'InvalidTlsError';
  /** The part of the material that is at fault. */
  readonly part: keyof TlsMaterial;

  constructor(part: keyof TlsMaterial, message: string, options?: ErrorOptions) {
    super(message, options);
    this.part = part;
  }
}

function checkPart<T>(part: keyof TlsMaterial, check: () => T): T {
  try {
    return check();
  } catch (cause) {
    throw new InvalidTlsError(part, messageOf(cause), { cause });
  }
}

/**
 * Refuses material with which handshakes would fail. OpenSSL itself accepts an empty bundle, key types that Go does not know, and a
 * key of another algorithm than the certificate's.
 * @throws InvalidTlsError
 */
export function checkTls({ ca, cert, key }: TlsMaterial): void {
  if (ca !== undefined) checkPart('ca', () => certificatesOf(ca));
  if (cert === undefined || key === undefined) return;
  const [certificate] = checkPart('cert', () => certificatesOf(cert));
  const privateKey = checkPart('key', () => parsePrivateKey(key));
  checkPart('key', () => keyTypeOf(privateKey));
  if (certificate?.checkPrivateKey(privateKey) !== true)
    throw new InvalidTlsError('cert', 'the private key does not match the certificate');
  // This finds keys and signatures below OpenSSL's security level. Without `ca`, it would load the public root CAs.
  checkPart('cert', () => createSecureContext({ cert, key, ca: [] }));
}

/** Undefined if one of them does not parse. */
const matchKeyPair = (cert: string, key: string): boolean | undefined =>
  attempt(() => new X509Certificate(cert).checkPrivateKey(createPrivateKey(key)));

/** Whether the certificate and the key parse and match. A crash between their two writes can leave them mismatched. */
export const isKeyPair = ({ cert, key }: { readonly cert: string; readonly key: string }): boolean =>
  matchKeyPair(cert, key) === true;

/** The pauses before a certificate and key that do not match are read again. */
const REREAD_AFTER_MS = [10, 50, 250, 1000];

/** Whether both parse, but the key belongs to another certificate. */
const isMismatched = ({ cert, key }: TlsMaterial): boolean =>
  cert !== undefined && key !== undefined && matchKeyPair(cert, key) === false;

/**
 * Reads the files whose paths are set. A renewal replaces the certificate and the key separately, so a mismatched pair is read
 * again for about a second, and then returned as it is.
 * @throws Error with the path when a file cannot be read.
 */
export async function readTlsFiles(files: TlsFiles): Promise<TlsMaterial> {
  let tls = await readTlsFilesOnce(files);
  for (const pauseMs of REREAD_AFTER_MS) {
    if (!isMismatched(tls)) break;
    await delay(pauseMs);
    tls = await readTlsFilesOnce(files);
  }
  return tls;
}

/** For callers that poll, and reject a mismatched pair themselves. */
export async function readTlsFilesOnce(files: TlsFiles): Promise<TlsMaterial> {
  const [ca, cert, key] = [files.ca, files.cert, files.key].map((path) =>
    path === undefined || path === '' ? undefined : readAsciiText(path),
  );
  return {
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key }),
  };
}

/**
 * The TLS options for verifying a server: `ca` if given, and otherwise the system roots (SSL_CERT_FILE, SSL_CERT_DIR,
 * /etc/ssl/certs), as in Go clients. The system roots are slow to load, so they are installed as the process default on first
 * use. If the host has none, Node's bundled roots remain.
 */
export function trustedAuthorities(ca: string | undefined): {
  readonly ca?: string;
  readonly allowPartialTrustChain?: true;
} {
  // Go trusts every certificate of a bundle, also an intermediate or the server's own. OpenSSL's default needs a self-signed root.
  if (ca !== undefined && ca !== '') return { ca, allowPartialTrustChain: true };
  const machine = new Set([...getCACertificates('system'), ...getCACertificates('extra')]);
  const trusted = getCACertificates('default');
  if (machine.size > 0 && (trusted.length !== machine.size || trusted.some((each) => !machine.has(each))))
    setDefaultCACertificates([...machine]);
  return {};
}

/** The TLS options of a client that verifies its server, and presents the material's certificate if there is one. */
export function clientTlsOptions(tls: TlsMaterial): TlsMaterial & ReturnType<typeof trustedAuthorities> {
  return { ...tls, ...trustedAuthorities(tls.ca) };
}
