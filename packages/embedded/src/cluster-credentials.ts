import { randomBytes } from 'node:crypto';
import { alternativeNames, newCertificate, newPrivateKey, UsageError, type KeyPairPem } from '@naru/component';

/** A user, as the API server sees it. */
export interface Identity {
  readonly user: string;
  readonly groups?: readonly string[] | undefined;
}

/** A client certificate for an identity, or a serving certificate for DNS names and IP addresses. */
export type CertificateSubject = Identity | { readonly hosts: readonly string[] };

export interface IssuedCertificate extends KeyPairPem {
  /** The certificate of the cluster's CA. */
  readonly ca: string;
}

/** Valid at every time that a real or virtual clock can show. The end is RFC 5280's value for "no expiry". */
export const timelessProfile = {
  notBeforeMs: 0,
  notAfterMs: Date.UTC(9999, 11, 31, 23, 59, 59),
  hasKeyIdentifier: true,
};

/** The keys and tokens of one cluster. They are new at each start, and exist only in memory. */
export class ClusterCredentials {
  readonly ca: KeyPairPem;
  /** The private key that signs ServiceAccount tokens, in PEM. */
  readonly serviceAccountKey = newPrivateKey();
  readonly #tokenLines: string[] = [];

  constructor(caName = 'naru-ca') {
    this.ca = newCertificate({
      ...timelessProfile,
      subject: [{ CN: [caName] }],
      isCa: true,
      usages: ['digital signature', 'cert sign'],
    });
  }

  /** @throws UsageError if the subject has no name. */
  issue(subject: CertificateSubject): IssuedCertificate {
    const hosts = 'hosts' in subject ? subject.hosts : [];
    const { user, groups = [] }: Identity = 'hosts' in subject ? { user: hosts[0] ?? '' } : subject;
    if (user === '') throw new UsageError('a certificate needs a user name or a host');
    const template = {
      ...timelessProfile,
      subject: [...groups.map((each) => ({ O: [each] })), { CN: [user] }],
      names: alternativeNames(hosts),
      isCa: false,
      usages: ['digital signature', 'hosts' in subject ? 'server auth' : 'client auth'],
    };
    return { ...newCertificate(template, this.ca), ca: this.ca.cert };
  }

  /** Creates a bearer token for a component. The API server accepts those that exist when it starts. */
  newToken({ user, groups = [] }: Identity): string {
    const token = randomBytes(24).toString('base64url');
    this.#tokenLines.push(`${token},${user},${groups.length === 0 ? '' : `,"${groups.join(',')}"`}`);
    return token;
  }

  /** The tokens, in the format of the API server's `--token-auth-file`. */
  get tokenFile(): string {
    return this.#tokenLines.join('\n');
  }
}
