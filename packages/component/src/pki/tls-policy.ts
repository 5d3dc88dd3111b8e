/** `--tls-min-version` and `--tls-cipher-suites`, which take Go's names. */
import { getCiphers, type SecureContextOptions } from 'node:tls';
import { invalidArgument, type FlagTable, type FlagValues } from '../process/flags.ts';

/** The protocol versions and cipher suites that a server accepts. */
export type TlsPolicy = Pick<SecureContextOptions, 'minVersion' | 'ciphers'>;

export const tlsPolicyFlags = {
  'tls-min-version': {
    type: 'string',
    default: 'VersionTLS12',
    values: ['VersionTLS12', 'VersionTLS13'],
    description: 'Oldest TLS version that is accepted.',
  },
  'tls-cipher-suites': {
    type: 'list',
    description:
      'Accepted TLS 1.2 cipher suites, by their IANA names; default: those with ECDHE and AES-GCM, ChaCha20-Poly1305 or AES-CBC-SHA. RC4 and 3DES are never served.',
  },
} as const satisfies FlagTable;

/** The default of Go's servers. */
export const defaultTlsPolicy: TlsPolicy = {
  minVersion: 'TLSv1.2',
  ciphers: 'ECDHE+AESGCM:ECDHE+CHACHA20:ECDHE+AES+SHA1',
};

/** Go does not let TLS 1.3 suites be configured. Older hardening guides list suites that OpenSSL no longer has. */
const ignoredSuite =
  /^TLS_(?:AES_128_GCM_SHA256|AES_256_GCM_SHA384|CHACHA20_POLY1305_SHA256|(?:ECDHE_(?:ECDSA|RSA)|RSA)_WITH_(?:RC4_128|3DES_EDE_CBC)_SHA)$/u;

/** @throws UsageError */
export function tlsPolicyOf(flags: FlagValues<typeof tlsPolicyFlags>): TlsPolicy {
  const { 'tls-min-version': minVersion, 'tls-cipher-suites': suites = [] } = flags;
  const ciphers = suites.filter((suite) => !ignoredSuite.test(suite)).map(openSslName);
  if (minVersion === 'VersionTLS13' || (suites.length > 0 && ciphers.length === 0)) return { minVersion: 'TLSv1.3' };
  return ciphers.length === 0 ? defaultTlsPolicy : { minVersion: 'TLSv1.2', ciphers: ciphers.join(':') };
}

function openSslName(suite: string): string {
  const name = suite
    .replace(/^TLS_(?:RSA_WITH_)?/u, '')
    .replaceAll(/_WITH|_CBC|(?<=AES)_|(?<=POLY1305)_SHA256/gu, '')
    .replaceAll('_', '-');
  if (!/^TLS_\w+_WITH_/u.test(suite) || !getCiphers().includes(name.toLowerCase()))
    throw invalidArgument('tls-cipher-suites', suite, 'unknown or unsupported cipher suite');
  return name;
}
