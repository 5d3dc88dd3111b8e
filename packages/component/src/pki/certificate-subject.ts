/** The subject of a certificate or certificate request. */
export interface CertificateSubject {
  /** '' if the subject has no common name. */
  readonly commonName: string;
  readonly organizations: readonly string[];
  /** The values of Kubernetes' user UID attribute, if the subject has any. */
  readonly uids?: readonly string[];
}

const UID_ATTRIBUTE = '1.3.6.1.4.1.57683.2';

type Values = string | readonly string[];

/**
 * Reads a subject in the form that node:tls and X.509 libraries return. If there are several common names, the last one wins, as
 * in Go (crypto/x509/pkix). The approver, the signer and the authenticator must all see the same name.
 */
export function readSubject(
  fields: { readonly CN?: Values; readonly O?: Values; readonly [UID_ATTRIBUTE]?: Values } | undefined,
): CertificateSubject {
  const uids = fields?.[UID_ATTRIBUTE];
  return {
    commonName: [fields?.CN ?? ''].flat().at(-1) ?? '',
    organizations: [fields?.O ?? []].flat(),
    ...(uids === undefined ? {} : { uids: [uids].flat() }),
  };
}
