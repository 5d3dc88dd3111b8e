import type { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { readSubject, type CertificateSubject } from './certificate-subject.ts';
import type { Clock } from '../time/clock.ts';

/** Certificates of a chain that are looked at. */
const CHAIN_LENGTH_MAX = 10;

/** What a client has shown of itself. */
export interface ClientCertificate extends CertificateSubject {
  readonly certificate: X509Certificate;
}

/**
 * The client certificates of connections. TLS verifies them when a connection begins, and that may live for long: they are
 * read once, and their end counts for every request.
 */
export class ClientCertificates {
  readonly #clock: Clock;
  readonly #known = new WeakMap<Socket, { readonly client: ClientCertificate; readonly endMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The same object for as long as the connection lives; undefined: there is none that TLS has verified, or it is over. */
  of(socket: Socket): ClientCertificate | undefined {
    if (!(socket instanceof TLSSocket) || !socket.authorized) return undefined;
    let known = this.#known.get(socket);
    if (known === undefined) {
      const certificate = socket.getPeerX509Certificate();
      if (certificate === undefined) return undefined;
      const client = { ...readSubject(certificate.toLegacyObject().subject), certificate };
      known = { client, endMs: endOf(certificate) };
      this.#known.set(socket, known);
    }
    return this.#clock.now() <= known.endMs ? known.client : undefined;
  }
}

/** The first end of the certificate and of those that came with it. */
function endOf(certificate: X509Certificate): number {
  let endMs = Infinity;
  let current: X509Certificate | undefined = certificate;
  for (let length = 0; current !== undefined && length < CHAIN_LENGTH_MAX; length++) {
    endMs = Math.min(endMs, Date.parse(current.validTo));
    current = current.issuerCertificate;
  }
  return endMs;
}
