/** Expiry checks for a cluster's certificates. */
import { X509Certificate } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { succeeds } from '@naru/api';
import { readKubeconfig } from '@naru/component';
import { damagedCredentials } from '../base/errors.ts';

/** Whether the certificate was issued by a clock that was ahead of this one. */
export const isFromFuture = (cert: string, nowMs: number): boolean =>
  Date.parse(new X509Certificate(cert).validFrom) > nowMs;

export interface CertificateExpiry {
  /** The file, relative to its directory. */
  readonly name: string;
  readonly notAfterMs: number;
}

/** The expiry of each certificate and kubeconfig, the earliest first. @throws RefusedError for a damaged file */
export async function certificateExpiries(
  pkiDir: string,
  kubeconfigDir: string,
): Promise<readonly CertificateExpiry[]> {
  const certificates = (await readdir(pkiDir, { recursive: true })).filter((name) => name.endsWith('.crt'));
  const kubeconfigs = (await readdir(kubeconfigDir)).filter((name) => name.endsWith('.kubeconfig'));
  const all = await Promise.all([
    ...certificates.map(async (name) => ({
      name,
      path: join(pkiDir, name),
      cert: await readFile(join(pkiDir, name), 'utf8'),
    })),
    ...kubeconfigs.map(async (name) => {
      const { user } = await readKubeconfig(join(kubeconfigDir, name)).catch((error: unknown) => {
        throw damagedCredentials(join(kubeconfigDir, name), error);
      });
      const data = user['client-certificate-data'];
      return {
        name,
        path: join(kubeconfigDir, name),
        cert: data === undefined ? undefined : Buffer.from(data, 'base64').toString(),
      };
    }),
  ]);
  return all
    .flatMap(({ name, path, cert }) => {
      if (cert === undefined) return [];
      if (!succeeds(() => new X509Certificate(cert))) throw damagedCredentials(path);
      return [{ name, notAfterMs: Date.parse(new X509Certificate(cert).validTo) }];
    })
    .toSorted((a, b) => a.notAfterMs - b.notAfterMs || a.name.localeCompare(b.name));
}

/** The expiry of a certificate that a kubelet rotates; 0 if the file cannot be read. */
export async function rotatedExpiry(path: string): Promise<CertificateExpiry> {
  const notAfterMs = await readFile(path)
    .then((pem) => Date.parse(new X509Certificate(pem).validTo))
    .catch(() => 0);
  return { name: basename(path), notAfterMs };
}

/** The earliest certificate expiry and its file, as in `2027-12-17 (apiserver.crt)`. @throws RefusedError for a damaged file */
export async function earliestExpiry(
  pkiDir: string,
  kubeconfigDir: string,
  rotatedFiles: readonly string[] = [],
): Promise<string> {
  // The kubelet may still wait for a certificate.
  const rotated = (await Promise.all(rotatedFiles.map(rotatedExpiry))).filter(({ notAfterMs }) => notAfterMs > 0);
  const all = [...(await certificateExpiries(pkiDir, kubeconfigDir)), ...rotated];
  const [first] = all.toSorted((a, b) => a.notAfterMs - b.notAfterMs);
  return first === undefined ? 'never' : `${new Date(first.notAfterMs).toISOString().slice(0, 10)} (${first.name})`;
}
