import type { Server, Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { readSubject } from '@naru/component';
import type { CredentialsOf } from './auth-guard.ts';

/** Reads the credentials of requests on one port, by the same rule for gRPC and the JSON gateway. */
export class ClientCredentials {
  readonly #commonNames = new WeakMap<Socket, string>();

  /** Uses the common name of a verified client certificate as the user of its connection. */
  acceptCertificates(server: Server): void {
    // Read at the handshake: a certificate from a later renegotiation is not verified.
    server.prependListener('secureConnection', (socket: TLSSocket) => {
      if (!socket.authorized) return;
      const { commonName } = readSubject(socket.getPeerCertificate().subject);
      if (commonName !== '') this.#commonNames.set(socket, commonName);
    });
  }

  readonly of: CredentialsOf = ({ headers, socket }) => {
    const token = headers['grpc-metadata-token'] ?? headers['token'] ?? headers.authorization;
    // A browser presents its certificate for any web page, and a page can post to the gateway (CSRF).
    const commonName = headers.origin === undefined ? this.#commonNames.get(socket) : undefined;
    return { token: Array.isArray(token) ? token[0] : token, commonName };
  };
}
