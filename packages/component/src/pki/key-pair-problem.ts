import { createPrivateKey } from 'node:crypto';
import { certificateIn, encodePem, pemBlocks } from './pem.ts';

const isKey = ({ type }: { readonly type: string }): boolean => type.endsWith('PRIVATE KEY');

/** Why a certificate and a key in PEM cannot serve TLS, in the words of Go's crypto/tls; undefined if they can. */
export function keyPairProblem(cert: string, key: string): string | undefined {
  const [certBlocks, keyBlocks] = [pemBlocks(cert), pemBlocks(key)];
  const skipped = (blocks: typeof certBlocks): string =>
    `after skipping PEM blocks of the following types: [${blocks.map(({ type }) => type).join(' ')}]`;
  const leaf = certBlocks.find(({ type }) => type === 'CERTIFICATE');
  if (certBlocks.length === 0) return 'tls: failed to find any PEM data in certificate input';
  if (leaf === undefined)
    return certBlocks.length === 1 && certBlocks.every(isKey)
      ? 'tls: failed to find certificate PEM data in certificate input, but did find a private key; PEM inputs may have been switched'
      : `tls: failed to find "CERTIFICATE" PEM block in certificate input ${skipped(certBlocks)}`;
  const keyBlock = keyBlocks.find(isKey);
  if (keyBlocks.length === 0) return 'tls: failed to find any PEM data in key input';
  if (keyBlock === undefined)
    return keyBlocks.length === 1 && keyBlocks[0]?.type === 'CERTIFICATE'
      ? 'tls: found a certificate rather than a key in the PEM for the private key'
      : `tls: failed to find PEM block with type ending in "PRIVATE KEY" in key input ${skipped(keyBlocks)}`;
  const certificate = certificateIn(leaf.bytes);
  if (certificate === undefined) return 'x509: malformed certificate';
  try {
    // The passphrase keeps OpenSSL from asking for one on the terminal.
    const privateKey = createPrivateKey({ key: encodePem(keyBlock), passphrase: '' });
    if (privateKey.asymmetricKeyType !== certificate.publicKey.asymmetricKeyType)
      return 'tls: private key type does not match public key type';
    return certificate.checkPrivateKey(privateKey) ? undefined : 'tls: private key does not match public key';
  } catch {
    return 'tls: failed to parse private key';
  }
}
