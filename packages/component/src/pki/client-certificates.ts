import { constants, type X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { realTime, type Clock } from '../time/clock.ts';
import { presentedChain } from './certificate-authority.ts';
import { readSubject, type CertificateSubject } from './certificate-subject.ts';

/**
 * The options of a TLS server that uses `ClientCertificates`. Pass them to `setSecureContext` too. A missing or untrusted
 * certificate does not fail the handshake, so that the request can get a 401. Sessions are not resumed, because a session ticket
 * omits the client's intermediate CAs, which `CertificateAuthority` needs.
 */
export const clientCertificateOptions = {
  requestCert: true,
  rejectUnauthorized: false,
  secureOptions: constants.SSL_OP_NO_TICKET,
} as const;

/** A verified client certificate and its subject. */
export interface ClientCertificate extends CertificateSubject {
  readonly certificate: X509Certificate;
}

/** The extra attribute of a user that identifies the certificate, so that an authorizer can deny a single one. */
export function credentialIdOf({ certificate }: ClientCertificate): Readonly<Record<string, readonly string[]>> {
  const digest = certificate.fingerprint256.replaceAll(':', '').toLowerCase();
  return { 'authentication.kubernetes.io/credential-id': [`X509SHA256=${digest}`] };
}

/**
 * Caches the client certificate of each connection. TLS verifies it only during the handshake, and a connection can outlive it,
 * so expiry is checked again on every request.
 */
export class ClientCertificates {
  readonly #clock: Clock;
  readonly #known = new WeakMap<Socket, { readonly client: ClientCertificate; readonly notAfterMs: number }>();

  constructor(clock: Clock) {
    this.#clock = realTime(clock);
  }

  /** Returns the same object for the life of the connection; undefined if there is no verified certificate or it has expired. */
  of(socket: Socket): ClientCertificate | undefined {
    if (!(socket instanceof TLSSocket) || !socket.authorized) return undefined;
    let known = this.#known.get(socket);
    if (known === undefined) {
      const certificate = socket.getPeerX509Certificate();
      if (certificate === undefined) return undefined;
      const client = { ...readSubject(certificate.toLegacyObject().subject), certificate };
      known = { client, notAfterMs: earliestExpiry(certificate) };
      this.#known.set(socket, known);
    }
    return this.#clock.now() <= known.notAfterMs ? known.client : undefined;
  }
}

/** The earliest expiry time in the certificate's chain. */
function earliestExpiry(certificate: X509Certificate): number {
  return Math.min(...presentedChain(certificate).map(({ validTo }) => Date.parse(validTo)));
}
