import 'reflect-metadata';
import * as x509 from '@peculiar/x509';
import { readSubject } from './certificate-subject.ts';
import { requestBytesOf, requestProblem } from './request-signature.ts';

/** The subject and subject alternative names of a PKCS #10 request. */
export interface RequestedCertificate {
  readonly commonName: string;
  readonly organizations: readonly string[];
  readonly dnsNames: readonly string[];
  readonly ipAddresses: readonly string[];
  readonly emailAddresses: readonly string[];
  readonly uris: readonly string[];
}

export function encodeGeneralName({ type, value }: x509.JsonGeneralName): Buffer {
  return Buffer.from(new x509.GeneralName(type, value).rawData);
}

/** A parsed PKCS #10 certificate signing request. */
export class CertificateRequest {
  readonly requested: RequestedCertificate;
  readonly #pem: string;
  readonly #request: x509.Pkcs10CertificateRequest;
  readonly #names: readonly x509.GeneralName[];

  /** Parses the first PEM block. @throws Error if it is not a certificate request. */
  constructor(pem: string) {
    this.#pem = pem;
    this.#request = new x509.Pkcs10CertificateRequest(requestBytesOf(pem));
    const names = this.#request.extensions.find((each) => each instanceof x509.SubjectAlternativeNameExtension);
    this.#names = names?.names.items ?? [];
    const subject = this.#request.subjectName;
    const valuesOf = (type: string): string[] =>
      this.#names.filter((each) => each.type === type).map((each) => each.value);
    this.requested = {
      ...readSubject({ CN: subject.getField('CN'), O: subject.getField('O') }),
      dnsNames: valuesOf('dns'),
      ipAddresses: valuesOf('ip'),
      emailAddresses: valuesOf('email'),
      uris: valuesOf('url'),
    };
  }

  get subject(): x509.Name {
    return this.#request.subjectName;
  }

  get publicKey(): x509.PublicKey {
    return this.#request.publicKey;
  }

  get names(): readonly x509.GeneralName[] {
    return this.#names;
  }

  /** Verifies the request's self-signature, which proves that the requester has the private key. */
  async isSigned(): Promise<boolean> {
    return await Promise.resolve(requestProblem(this.#pem) === undefined);
  }
}
