/** Keys, certificates and requests as users bring them: made by the `openssl` command (version 3), not by naru's own code. */
import { execFileSync } from 'node:child_process';
import { createPrivateKey } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { KeyPairPem } from '@naru/component';

/** The types that Go accepts in TLS. */
export const keyTypes = ['RSA', 'P-256', 'P-384', 'P-521', 'Ed25519'] as const;

/** The additional types are for tests of refusals. */
export type KeyType = (typeof keyTypes)[number] | 'RSA-1024' | 'RSA-PSS' | 'P-224' | 'secp256k1' | 'Ed448';

/**
 * PKCS#1 is for RSA, and SEC1 for ECDSA. `SEC1 with parameters` starts with an EC PARAMETERS block, as the output of
 * `openssl ecparam -genkey` does.
 */
export type KeyFormat = 'PKCS#8' | 'PKCS#1' | 'SEC1' | 'SEC1 with parameters';

export interface OpensslKeyOptions {
  readonly type: KeyType;
  /** Default: PKCS#8. */
  readonly format?: KeyFormat;
  /** Tells keys of one type apart. Each pair of type and name is generated once per process, because RSA is slow. */
  readonly keyName?: string;
}

export interface OpensslCertificateOptions extends OpensslKeyOptions {
  /** In openssl's syntax: `/O=developers/CN=alice`. */
  readonly subject: string;
  /** DNS names and addresses of a server. */
  readonly hosts?: readonly string[];
  /** In the syntax of `-addext`: `extendedKeyUsage=clientAuth`. */
  readonly extensions?: readonly string[];
  /** Further arguments of `openssl req`, such as `-sha512`. */
  readonly args?: readonly string[];
}

export interface OpensslCertificate extends KeyPairPem {
  /** The certificate, followed by the intermediate CAs above it. It is what a TLS peer sends. */
  readonly chain: string;
  /** The self-signed certificate at the top. */
  readonly root: string;
}

const outputs = new Map<string, string>();

/** Runs openssl in a directory that holds `files`. A call with the same `cacheKey`, arguments and files returns the first output. */
function openssl(args: readonly string[], files: Readonly<Record<string, string>> = {}, cacheKey = ''): string {
  const id = JSON.stringify([args, files, cacheKey]);
  const cached = outputs.get(id);
  if (cached !== undefined) return cached;
  const cwd = mkdtempSync(join(tmpdir(), 'naru-openssl-'));
  try {
    for (const [name, content] of Object.entries(files)) writeFileSync(join(cwd, name), content);
    const output = execFileSync('openssl', args, { cwd, encoding: 'utf8', stdio: 'pipe' });
    outputs.set(id, output);
    return output;
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

function algorithmArgs(type: KeyType): string[] {
  if (type === 'RSA-1024') return ['RSA', '-pkeyopt', 'rsa_keygen_bits:1024'];
  if (type.startsWith('RSA')) return [type, '-pkeyopt', 'rsa_keygen_bits:2048'];
  return type.startsWith('Ed') ? [type] : ['EC', '-pkeyopt', `ec_paramgen_curve:${type}`];
}

/** A private key in PEM. */
export function opensslKey({ type, format = 'PKCS#8', keyName = '' }: OpensslKeyOptions): string {
  const key = openssl(['genpkey', '-algorithm', ...algorithmArgs(type)], {}, keyName);
  if (format === 'PKCS#8') return key;
  const parameters = format === 'SEC1 with parameters' ? openssl(['ecparam', '-name', type]) : '';
  const converted = createPrivateKey(key).export({ type: format === 'PKCS#1' ? 'pkcs1' : 'sec1', format: 'pem' });
  return parameters + converted.toString();
}

function requestArgs({ subject, hosts = [], extensions = [], args = [] }: OpensslCertificateOptions): string[] {
  const names = hosts.map((host) => `${isIP(host) === 0 ? 'DNS' : 'IP'}:${host}`).join(',');
  const added = [...extensions, ...(names === '' ? [] : [`subjectAltName=${names}`])];
  // The machine's openssl.cnf would mark every certificate as a CA.
  const fixed = ['req', '-new', '-config', '/dev/null', '-utf8', '-key', 'key', '-subj', subject];
  return [...fixed, ...added.flatMap((each) => ['-addext', each]), ...args];
}

/** A PKCS #10 request and its private key, both in PEM. */
export function opensslRequest(options: OpensslCertificateOptions): { readonly request: string; readonly key: string } {
  const key = opensslKey(options);
  return { request: openssl(requestArgs(options), { key }), key };
}

/** A certificate that is valid for 30 days from now. Without an issuer, it is self-signed. */
export function opensslCertificate(
  options: OpensslCertificateOptions,
  issuer?: OpensslCertificate,
): OpensslCertificate {
  const key = opensslKey(options);
  const args = [...requestArgs(options), '-x509', '-days', '30'];
  if (issuer === undefined) {
    const cert = openssl(args, { key });
    return { cert, key, chain: cert, root: cert };
  }
  const cert = openssl([...args, '-CA', 'ca', '-CAkey', 'ca-key'], { key, ca: issuer.cert, 'ca-key': issuer.key });
  return { cert, key, chain: issuer.cert === issuer.root ? cert : cert + issuer.chain, root: issuer.root };
}

/** A CA with a key of its own: a root, or with an issuer an intermediate. */
export function opensslAuthority(
  { name, ...key }: OpensslKeyOptions & { readonly name: string },
  issuer?: OpensslCertificate,
): OpensslCertificate {
  const extensions = ['basicConstraints=critical,CA:TRUE', 'keyUsage=critical,digitalSignature,keyCertSign'];
  return opensslCertificate({ keyName: name, ...key, subject: `/CN=${name}`, extensions }, issuer);
}
