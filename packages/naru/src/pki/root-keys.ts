/**
 * Manages the cluster's root keys: the CAs and the service account key. Replacing one invalidates everything that it has signed.
 * A damaged key is therefore an error, and a new one is created only when both of its files are absent.
 */
import { createPrivateKey, createPublicKey, generateKeyPair, X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { succeeds } from '@naru/api';
import { encodePrivateKey, messageOf, parseServiceAccountKey } from '@naru/component';
import { RefusedError } from '../base/errors.ts';
import { CertificateAuthority } from './certificate-authority.ts';
import { isFromFuture } from './certificate-expiry.ts';
import { readPem, writePair, writePrivate, writePublic } from './pem-files.ts';

interface AuthorityOptions {
  readonly commonName: string;
  readonly nowMs: number;
  /** No certificate has been issued yet, so a CA key without its certificate is a leftover of an interrupted first start. */
  readonly isFirstStart: boolean;
  readonly needsRenewal: (cert: string) => boolean;
}

const stateOf = (text: string | undefined): string => (text === undefined ? 'missing' : 'damaged');

/** Loads, renews or creates `PATH.crt` and `PATH.key`. @throws RefusedError */
export async function ensureAuthority(path: string, options: AuthorityOptions): Promise<CertificateAuthority> {
  const { commonName, nowMs, isFirstStart, needsRenewal } = options;
  const [certFile, keyFile] = [`${path}.crt`, `${path}.key`];
  const [cert, key] = await Promise.all([readPem(certFile), readPem(keyFile)]);
  if (cert === undefined && (key === undefined || isFirstStart)) {
    const created = await CertificateAuthority.create(commonName, nowMs);
    await writePair(path, created.pem);
    return created;
  }
  const refusal = (problem: string): RefusedError =>
    new RefusedError(
      `${problem}\nRestore it from a backup, or delete both ${certFile} and ${keyFile} to create a new CA. ` +
        'Certificates signed by the old CA, such as those in copied kubeconfigs and on joined nodes, then stop working.',
    );
  if (cert === undefined || !succeeds(() => new X509Certificate(cert)))
    throw refusal(`${certFile} is ${stateOf(cert)}`);
  if (key === undefined || !succeeds(() => createPrivateKey(key))) throw refusal(`${keyFile} is ${stateOf(key)}`);
  const loaded = await CertificateAuthority.load({ cert, key }).catch((error: Error) => {
    throw refusal(`${keyFile}: ${error.message}`);
  });
  if (!needsRenewal(cert)) return loaded;
  const { validFrom, validTo } = new X509Certificate(cert);
  // Signing an intermediate CA again would cut it off from its root.
  if (!loaded.issued(cert)) {
    if (isFromFuture(cert, nowMs))
      throw new RefusedError(
        `${certFile} is valid only from ${validFrom}, but this machine's clock says ${new Date(nowMs).toISOString()}; set the clock`,
      );
    if (Date.parse(validTo) < nowMs)
      throw new RefusedError(
        `${certFile} expired on ${validTo}. It is an intermediate CA, so have its issuer renew it`,
      );
    return loaded;
  }
  const renewed = await loaded.renewed(nowMs);
  await writePublic(certFile, renewed.pem.cert);
  return renewed;
}

/** Creates sa.key, and derives sa.pub from it if that is missing or damaged. @throws RefusedError */
export async function ensureServiceAccountKey(dir: string, onRebuilt: (path: string) => void): Promise<void> {
  const [keyFile, publicFile] = [join(dir, 'sa.key'), join(dir, 'sa.pub')];
  const [found, publicKey] = await Promise.all([readPem(keyFile), readPem(publicFile)]);
  const isNew = found === undefined && publicKey === undefined;
  const key = isNew ? await newKey() : found;
  if (key === undefined || !succeeds(() => createPrivateKey(key)))
    throw new RefusedError(
      `${keyFile} is ${stateOf(key)}\nRestore it from a backup, or delete both ${keyFile} and ${publicFile} to create a new key. ` +
        'All existing service account tokens then stop working.',
    );
  try {
    parseServiceAccountKey(key);
  } catch (cause) {
    throw new RefusedError(`${keyFile}: ${messageOf(cause)}`, { cause });
  }
  if (isNew) await writePrivate(keyFile, key);
  if (publicKey !== undefined && succeeds(() => createPublicKey(publicKey))) return;
  await writePublic(publicFile, createPublicKey(key).export({ type: 'spki', format: 'pem' }).toString());
  if (publicKey !== undefined) onRebuilt(publicFile);
}

/** An RSA key, as kubeadm creates: RS256 is the only algorithm that every OpenID Connect client accepts. */
async function newKey(): Promise<string> {
  const { privateKey } = await promisify(generateKeyPair)('rsa', { modulusLength: 2048 });
  return encodePrivateKey(privateKey);
}
