import { TLSSocket } from 'node:tls';
import { getOrInsert } from '@naru/api';
import {
  credentialIdOf,
  type CertificateAuthority,
  type CertificateSubject,
  type ClientCertificate,
  type ClientCertificates,
} from '@naru/component';
import type { HttpRequest } from '@naru/component/http2';
import type { Authenticator, UserInfo } from './authenticator.ts';

/**
 * Authenticates client certificates. The subject's common name is the user, and its organizations are the groups. The server must
 * set `requestCert`, with the client CA as `ca`, so that Node verifies the chain before a request arrives.
 */
export class X509Authenticator implements Authenticator {
  readonly #certificates: ClientCertificates;
  readonly #authority: CertificateAuthority;
  /** Caches the user of each certificate. */
  readonly #users = new WeakMap<ClientCertificate, { readonly user: UserInfo | undefined }>();

  /**
   * `authority` is checked on every request. The TLS layer also accepts other CAs, such as the front proxy's, and verifies only
   * during the handshake.
   */
  constructor(certificates: ClientCertificates, authority: CertificateAuthority) {
    this.#certificates = certificates;
    this.#authority = authority;
  }

  authenticate({ socket }: HttpRequest): Promise<UserInfo | undefined> {
    const client = this.#trustedOf(socket);
    if (client === undefined) return Promise.resolve(undefined);
    const known = getOrInsert(this.#users, client, () => {
      const user = userOfSubject(client);
      return { user: user && { ...user, extra: credentialIdOf(client) } };
    });
    return Promise.resolve(known.user);
  }

  /** Whether the client presented a certificate that has expired or is from another CA. */
  rejects({ socket }: HttpRequest): boolean {
    if (this.#trustedOf(socket) !== undefined) return false;
    return socket instanceof TLSSocket && socket.getPeerX509Certificate() !== undefined;
  }

  #trustedOf(socket: HttpRequest['socket']): ClientCertificate | undefined {
    const client = this.#certificates.of(socket);
    return client !== undefined && this.#authority.signed(client.certificate) ? client : undefined;
  }
}

/** The user that a certificate names, or undefined without a common name or with an empty or repeated UID. */
export function userOfSubject({ commonName, organizations, uids = [] }: CertificateSubject): UserInfo | undefined {
  const [uid] = uids;
  if (commonName === '' || uid === '' || uids.length > 1) return undefined;
  return { name: commonName, groups: organizations, ...(uid === undefined ? {} : { uid }) };
}
