import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { writeDurably } from '@naru/component';
import { newSelfSignedCertificate } from '@naru/component/self-signed-certificate';
import { isKeyPair, validityOf } from '../certificate/certificate-store.ts';

/**
 * Returns the default serving certificate, which is self-signed and stored in `dir` under upstream's names (kubelet.crt,
 * kubelet.key). It is generated if it is missing, expired or damaged.
 */
export async function selfSignedCertificate(
  dir: string,
  hosts: { readonly nodeName: string; readonly nodeIP: string },
): Promise<{ readonly cert: string; readonly key: string }> {
  const certPath = join(dir, 'kubelet.crt');
  const keyPath = join(dir, 'kubelet.key');
  const nowMs = Date.now();
  if (existsSync(certPath) && existsSync(keyPath)) {
    const pair = { cert: readFileSync(certPath, 'utf8'), key: readFileSync(keyPath, 'utf8') };
    if (isKeyPair(pair) && validityOf(pair).notAfterMs > nowMs) return pair;
  }
  const { cert, key } = await newSelfSignedCertificate({
    commonName: `${hosts.nodeName}@${Math.floor(nowMs / 1000)}`,
    dnsNames: [hosts.nodeName],
    ipAddresses: [hosts.nodeIP],
    nowMs,
  });
  mkdirSync(dir, { recursive: true });
  await writeDurably(keyPath, key, { mode: 0o600 });
  await writeDurably(certPath, cert);
  return { cert, key };
}
