import { readFile } from 'node:fs/promises';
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

/** Reads the files whose paths are set. @throws Error with the path when a file cannot be read. */
export async function readTlsFiles(files: TlsFiles): Promise<TlsMaterial> {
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
