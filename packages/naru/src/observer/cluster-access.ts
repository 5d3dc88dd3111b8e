import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import {
  DynamicTls,
  kubeconfigTls,
  readKubeconfig,
  silentLogger,
  systemClock,
  type TlsFiles,
  type TlsMaterial,
} from '@naru/component';
import { NotRunningError, RefusedError } from '../errors.ts';
import { damagedCredentials, isPair, parses, readPem } from '../pki/pem-files.ts';
import type { MemberEndpoint } from '../store/store-admin.ts';
import { files, storeTlsFiles, type EtcdOptions } from '../topology.ts';

/** Where a cluster answers, and the folder of its certificates. */
export interface ClusterEndpoints {
  readonly server: string;
  /** Client URLs of the store's members: kv-1, kv-2, … */
  readonly storeEndpoints: readonly string[];
  readonly pki: string;
  /** Set if the store is not the cluster's own. */
  readonly etcd?: EtcdOptions | undefined;
}

/** The members of the store. Those of an etcd are named by their addresses. */
export function storeMembersOf({ storeEndpoints, etcd }: ClusterEndpoints): readonly MemberEndpoint[] {
  return storeEndpoints.map((url, i) => ({ name: etcd === undefined ? `kv-${i + 1}` : new URL(url).host, url }));
}

async function checkStoreFiles({ ca = '', cert = '', key = '' }: TlsFiles): Promise<void> {
  const [caPem = '', certPem = '', keyPem = ''] = await Promise.all([ca, cert, key].map(readPem));
  if (!parses(() => new X509Certificate(caPem))) throw damagedCredentials(ca);
  if (!isPair({ cert: certPem, key: keyPem })) throw damagedCredentials(`${cert} or its key`);
}

/**
 * The identities that are asked with: an admin's towards the API servers and kubelets, an API server's towards the store. They are
 * renewed until the signal aborts.
 */
export async function followIdentities(
  { pki, etcd }: ClusterEndpoints,
  signal: AbortSignal,
): Promise<{ readonly cluster: DynamicTls; readonly store: DynamicTls }> {
  // It is beside the certificates, or above their folder.
  const folders = [pki, dirname(pki)];
  const kubeconfig = folders.map((each) => join(each, files.adminKubeconfig)).find((each) => existsSync(each));
  if (kubeconfig === undefined)
    throw new NotRunningError(`no cluster found: there is no ${files.adminKubeconfig} in ${folders.join(' or ')}`);
  const readAdmin = async (): Promise<TlsMaterial> => await kubeconfigTls(kubeconfig, await readKubeconfig(kubeconfig));
  const admin = await readAdmin().catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'EACCES') throw new RefusedError(error.message, { cause: error });
    return undefined;
  });
  if (admin === undefined || !isPair({ cert: '', key: '', ...admin })) throw damagedCredentials(kubeconfig);
  const cluster = new DynamicTls(admin, readAdmin);
  const storeFiles = storeTlsFiles(pki, etcd);
  // The files of an etcd are the user's, and `naru up` checks them.
  if (etcd === undefined) await checkStoreFiles(storeFiles);
  const store = await DynamicTls.ofFiles(storeFiles);
  for (const each of [cluster, store]) void each.follow({ clock: systemClock, logger: silentLogger() }, signal);
  return { cluster, store };
}
