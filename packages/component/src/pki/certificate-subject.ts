/** Whom a certificate, or a request for one, names. */
export interface CertificateSubject {
  /** '' where there is none. */
  readonly commonName: string;
  readonly organizations: readonly string[];
}

/**
 * Reads a subject's fields, as node:tls and X.509 libraries give them. Of several common names the last counts, as in Go
 * (crypto/x509/pkix): whoever signs, approves or believes a certificate must see the same name in it.
 */
export function readSubject(
  fields: { readonly CN?: string | readonly string[]; readonly O?: string | readonly string[] } | undefined,
): CertificateSubject {
  return { commonName: [fields?.CN ?? ''].flat().at(-1) ?? '', organizations: [fields?.O ?? []].flat() };
}
