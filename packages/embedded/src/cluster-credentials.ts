import { randomBytes } from 'node:crypto';
import { UsageError, type KeyPairPem } from '@naru/component';
import { newCertificate, newKey } from './certificate.ts';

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

/** The keys and tokens of one cluster. They are new at each start, and exist only in memory. */
export class ClusterCredentials {
  readonly #authority = newCertificate({ commonName: 'naru-ca', purpose: 'ca' });
  readonly ca: KeyPairPem = { cert: this.#authority.cert, key: this.#authority.key };
  /** The private key that signs ServiceAccount tokens, in PEM. */
  readonly serviceAccountKey = newKey().pem;
  readonly #tokenLines: string[] = [];

  /** @throws UsageError if the subject has no name. */
  issue(subject: CertificateSubject): IssuedCertificate {
    const template =
      'hosts' in subject
        ? ({ purpose: 'server', commonName: subject.hosts[0] ?? '', hosts: subject.hosts } as const)
        : ({ purpose: 'client', commonName: subject.user, organizations: subject.groups } as const);
    if (template.commonName === '') throw new UsageError('a certificate needs a user name or a host');
    const { cert, key } = newCertificate(template, this.#authority);
    return { cert, key, ca: this.ca.cert };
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
