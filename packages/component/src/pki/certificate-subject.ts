/** The subject of a certificate or certificate request. */
export interface CertificateSubject {
  /** '' if the subject has no common name. */
  readonly commonName: string;
  readonly organizations: readonly string[];
}

/**
 * Reads a subject in the form that node:tls and X.509 libraries return. If there are several common names, the last one wins, as
 * in Go (crypto/x509/pkix). The approver, the signer and the authenticator must all see the same name.
 */
export function readSubject(
  fields: { readonly CN?: string | readonly string[]; readonly O?: string | readonly string[] } | undefined,
): CertificateSubject {
  return { commonName: [fields?.CN ?? ''].flat().at(-1) ?? '', organizations: [fields?.O ?? []].flat() };
}
