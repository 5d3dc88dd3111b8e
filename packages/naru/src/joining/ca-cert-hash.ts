import { createHash, X509Certificate } from 'node:crypto';

/** The hash by which a joining node pins the cluster CA: `sha256:` and the digest of the public key, in kubeadm's format. */
export function caCertHash(cert: string): string {
  const key = new X509Certificate(cert).publicKey.export({ type: 'spki', format: 'der' });
  return `sha256:${createHash('sha256').update(key).digest('hex')}`;
}
