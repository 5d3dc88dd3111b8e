import {
  alternativeNames,
  CertificateSigner,
  newCertificateRequest,
  selfSign,
  type KeyPairPem,
  type SubjectFields,
} from '@naru/component';

export type { KeyPairPem as CertifiedKey, SubjectFields } from '@naru/component';

export interface IssueOptions {
  readonly subject: SubjectFields;
  /** DNS names and addresses of a server. */
  readonly hosts?: readonly string[];
  /** By default, the certificate is valid from a minute ago until an hour from now. */
  readonly notBefore?: Date;
  readonly notAfter?: Date;
}

/** A CA for tests. It issues certificates for any subject and period, with no usage restrictions. */
export class TestAuthority {
  /** The CA certificate, in PEM. */
  readonly cert: string;
  readonly #signer: CertificateSigner;

  private constructor(cert: string, signer: CertificateSigner) {
    this.cert = cert;
    this.#signer = signer;
  }

  static async create(commonName: string): Promise<TestAuthority> {
    const pem = await selfSign({
      subject: [{ CN: [commonName] }],
      notBeforeMs: Date.parse('2020-01-01'),
      notAfterMs: Date.parse('2090-01-01'),
      isCa: true,
    });
    return new TestAuthority(pem.cert, await CertificateSigner.load(pem));
  }

  async issue({ subject, hosts = [], notBefore, notAfter }: IssueOptions): Promise<KeyPairPem> {
    return await this.#signer.issue({
      subject,
      names: alternativeNames(hosts),
      notBeforeMs: notBefore?.getTime() ?? Date.now() - 60_000,
      notAfterMs: notAfter?.getTime() ?? Date.now() + 3_600_000,
    });
  }
}

/** A certificate that is its own CA, valid from a minute ago for a day. `hosts` are DNS names and addresses. */
export async function selfSignedCertificate(commonName: string, hosts: readonly string[] = []): Promise<KeyPairPem> {
  return await selfSign({
    subject: [{ CN: [commonName] }],
    names: alternativeNames(hosts),
    notBeforeMs: Date.now() - 60_000,
    notAfterMs: Date.now() + 86_400_000,
    isCa: true,
  });
}

/** A PKCS #10 request in the format of `spec.request` (base64-encoded PEM), and its private key in PEM. */
export async function newSigningRequest(
  name: SubjectFields,
  hosts: readonly string[] = [],
): Promise<{ readonly request: string; readonly key: string }> {
  const { request, key } = await newCertificateRequest(name, alternativeNames(hosts));
  return { request: Buffer.from(request).toString('base64'), key };
}

/** Like `newSigningRequest`, without the key. */
export async function signingRequestFor(name: SubjectFields, hosts: readonly string[] = []): Promise<string> {
  return (await newSigningRequest(name, hosts)).request;
}
