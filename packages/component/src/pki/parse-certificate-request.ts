import type { CertificateRequest } from './certificate-request.ts';

/**
 * Reads the field `spec.request` of a CertificateSigningRequest: PEM in base64. The X.509 library is loaded with the first:
 * clusters without any do not pay for it. @throws Error where it is no request.
 */
export async function parseCertificateRequest(field: string): Promise<CertificateRequest> {
  const loaded = await import('./certificate-request.ts');
  return new loaded.CertificateRequest(Buffer.from(field, 'base64').toString('latin1'));
}
