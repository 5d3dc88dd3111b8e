import { readFile } from 'node:fs/promises';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';

/** Paths of PEM files, as flags name them. */
export interface TlsFiles {
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/** PEM texts for node:tls, undici and fastify. */
export interface TlsMaterial {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
}

/** Reads what is named. @throws Error with the path when a file cannot be read. */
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
 * By whom a server is believed: by `ca`, or without it by those whom the machine trusts (SSL_CERT_FILE, SSL_CERT_DIR,
 * /etc/ssl/certs), as Go's clients do. Reading those takes a while, so they become this process's default when they are
 * first needed; where the machine has none, Node's own stay.
 */
export function trustedAuthorities(ca: string | undefined): { readonly ca?: string } {
  if (ca !== undefined && ca !== '') return { ca };
  const machine = new Set([...getCACertificates('system'), ...getCACertificates('extra')]);
  const trusted = getCACertificates('default');
  if (machine.size > 0 && (trusted.length !== machine.size || trusted.some((each) => !machine.has(each))))
    setDefaultCACertificates([...machine]);
  return {};
}
