import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isKeyPair, systemClock, writeDurably, type Logger } from '@naru/component';
import { newSelfSignedCertificate, storedServingCertificate } from '@naru/component/self-signed-certificate';
import { validityOf } from '../certificate/certificate-store.ts';
import type { KubeletServerOptions } from './kubelet-server.ts';

interface Hosts {
  readonly nodeName: string;
  readonly nodeIP: string;
}

const subjectOf = ({ nodeName, nodeIP }: Hosts, nowMs: number): Parameters<typeof newSelfSignedCertificate>[0] => ({
  commonName: `${nodeName}@${Math.floor(nowMs / 1000)}`,
  dnsNames: [nodeName],
  ipAddresses: [nodeIP],
  nowMs,
});

/** The server's options for the default serving certificate. */
export async function selfSignedServing(
  dir: string,
  hosts: Hosts,
  logger: Logger,
): Promise<Pick<KubeletServerOptions, 'tls' | 'renewTls'>> {
  await selfSignedCertificate(dir, hosts);
  const tls = await storedServingCertificate({ dir, name: 'kubelet' }, subjectOf(hosts, Date.now()), Date.now);
  return { tls, renewTls: async (signal) => await tls.follow({ clock: systemClock, logger }, signal) };
}

/**
 * Returns the default serving certificate, which is self-signed and stored in `dir` under upstream's names (kubelet.crt,
 * kubelet.key). It is generated if it is missing, expired or damaged.
 */
export async function selfSignedCertificate(
  dir: string,
  hosts: Hosts,
): Promise<{ readonly cert: string; readonly key: string }> {
  const certPath = join(dir, 'kubelet.crt');
  const keyPath = join(dir, 'kubelet.key');
  const nowMs = Date.now();
  if (existsSync(certPath) && existsSync(keyPath)) {
    const pair = { cert: readFileSync(certPath, 'utf8'), key: readFileSync(keyPath, 'utf8') };
    if (isKeyPair(pair) && validityOf(pair).notAfterMs > nowMs) return pair;
  }
  const { cert, key } = await newSelfSignedCertificate(subjectOf(hosts, nowMs));
  mkdirSync(dir, { recursive: true });
  await writeDurably(keyPath, key, { mode: 0o600 });
  await writeDurably(certPath, cert);
  return { cert, key };
}
