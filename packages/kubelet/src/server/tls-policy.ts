import { getCiphers, type SecureContextOptions } from 'node:tls';
import { invalidArgument } from '@naru/component';

/** The protocol versions and cipher suites that the kubelet API accepts. */
export type TlsPolicy = Pick<SecureContextOptions, 'minVersion' | 'ciphers'>;

/** Go does not let these be configured, so they are always enabled. */
const tls13Suite = /^TLS_(?:AES_128_GCM_SHA256|AES_256_GCM_SHA384|CHACHA20_POLY1305_SHA256)$/u;

/** Converts `--tls-min-version` and `--tls-cipher-suites`, which take Go's names. @throws UsageError */
export function tlsPolicyOf(minVersion: string, suites: readonly string[]): TlsPolicy {
  const ciphers = suites.filter((suite) => !tls13Suite.test(suite)).map(openSslName);
  if (minVersion === 'VersionTLS13' || (suites.length > 0 && ciphers.length === 0)) return { minVersion: 'TLSv1.3' };
  return { minVersion: 'TLSv1.2', ...(ciphers.length === 0 ? {} : { ciphers: ciphers.join(':') }) };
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
