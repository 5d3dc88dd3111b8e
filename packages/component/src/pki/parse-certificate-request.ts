import type { CertificateRequest } from './certificate-request.ts';

/**
 * Parses the `spec.request` field of a CertificateSigningRequest, which is base64-encoded PEM. The X.509 library is loaded on
 * first use, so clusters without CSRs do not pay for it.
 * @throws Error if the field is not a certificate request.
 */
export async function parseCertificateRequest(field: string): Promise<CertificateRequest> {
  const loaded = await import('./certificate-request.ts');
  return new loaded.CertificateRequest(Buffer.from(field, 'base64').toString('latin1'));
}
