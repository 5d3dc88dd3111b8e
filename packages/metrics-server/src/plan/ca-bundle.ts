/** The most instances that can share an APIService. Beyond it, the oldest certificate is dropped, usually that of an ended process. */
const CERTIFICATES_MAX = 16;

/** The certificates of a PEM bundle, oldest first, with `certificate` appended unless it is one of them. */
export function withCertificate(bundle: string, certificate: string): readonly string[] {
  const known: readonly string[] = bundle.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/gu) ?? [];
  return known.includes(certificate.trim()) ? known : [...known, certificate.trim()].slice(-CERTIFICATES_MAX);
}
