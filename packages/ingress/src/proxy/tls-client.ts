/** The proxy as a TLS client of backends. */
import { X509Certificate } from 'node:crypto';
import { createSecureContext, getCACertificates, type ConnectionOptions, type DetailedPeerCertificate } from 'node:tls';
import type { TlsMaterial } from '@naru/component';
import type { BackendTls, Verification } from '../plan/model/backend-tls.ts';
import type { BackendProtocol } from '../plan/model/route.ts';

/** A route's TLS settings with their certificates. */
export interface TlsClient extends Omit<BackendTls, 'sources'> {
  readonly material: TlsMaterial;
  /** Derived from all other fields. A connection is reused only for the same ID. */
  readonly id: string;
}

/** For routes without TLS settings. */
export const unverifiedClient: TlsClient = { id: '', material: {}, verification: undefined, serverName: undefined };

/** A backend that must be verified is reached with TLS, whatever its Service or Ingress says. */
export function protocolWith(tls: TlsClient | undefined, protocol: BackendProtocol): BackendProtocol {
  if (tls?.verification === undefined) return protocol;
  return protocol === 'h2c' || protocol === 'h2' ? 'h2' : 'https';
}

/** Without a verification, any certificate is accepted. @throws Error if OpenSSL knows none of the ciphers */
export function connectionOptionsOf(tls: TlsClient): ConnectionOptions {
  const { material, verification, serverName, minVersion, maxVersion, ciphers } = tls;
  const ca =
    material.ca ?? (verification === undefined ? [] : [...getCACertificates(), ...getCACertificates('system')]);
  return {
    secureContext: createSecureContext({
      ...material,
      ca,
      minVersion,
      maxVersion,
      ciphers,
      allowPartialTrustChain: true,
    }),
    rejectUnauthorized: verification !== undefined,
    ...(serverName === undefined ? {} : { servername: serverName }),
    ...(verification && {
      checkServerIdentity: (_host, peer) => identityError(verification, peer as DetailedPeerCertificate),
    }),
  };
}

/** Checks a certificate whose chain is trusted. */
function identityError(
  { dnsNames, uris = [], depthMax }: Verification,
  peer: DetailedPeerCertificate,
): Error | undefined {
  const certificate = new X509Certificate(peer.raw);
  // Node quotes a name that has a comma, and escapes the comma.
  const alternatives = certificate.subjectAltName?.split(', ') ?? [];
  const isNamed =
    dnsNames.some((each) => certificate.checkHost(each, { partialWildcards: false }) !== undefined) ||
    dnsNames.some((each) => each.startsWith('*.') && alternatives.includes(`DNS:${each}`)) ||
    uris.some((each) => alternatives.includes(`URI:${each}`));
  if (!isNamed) return new Error(`the backend's certificate is not for ${[...dnsNames, ...uris].join(' or ')}`);
  const chain = new Set([peer]);
  for (const { issuerCertificate } of chain) if (issuerCertificate as unknown) chain.add(issuerCertificate);
  return chain.size - 2 > (depthMax ?? Infinity)
    ? new Error(`the backend's certificate has more than ${depthMax} intermediate CAs`)
    : undefined;
}
