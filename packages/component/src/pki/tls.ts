import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';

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

/** The pauses before a certificate and key that do not match are read again. */
const REREAD_AFTER_MS = [10, 50, 250, 1000];

/** Whether both parse, but the key belongs to another certificate. */
function isMismatched({ cert, key }: TlsMaterial): boolean {
  if (cert === undefined || key === undefined) return false;
  try {
    return !new X509Certificate(cert).checkPrivateKey(createPrivateKey(key));
  } catch {
    return false;
  }
}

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
  const [ca, cert, key] = await Promise.all(
    [files.ca, files.cert, files.key].map(async (path) =>
      path === undefined || path === '' ? undefined : await readFile(path, 'utf8'),
    ),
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
