import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { succeeds } from '@naru/api';
import {
  checkTls,
  DynamicTls,
  InvalidTlsError,
  kubeconfigTls,
  readKubeconfig,
  silentLogger,
  systemClock,
  type TlsFiles,
  type TlsMaterial,
} from '@naru/component';
import { damagedCredentials, NotRunningError, RefusedError } from '../base/errors.ts';
import { storeTlsFiles } from '../machine/control-plane-processes.ts';
import { files } from '../spec/data-dir-layout.ts';
import type { ClusterOptions, EtcdOptions } from '../spec/options.ts';
import type { MemberEndpoint } from '../store/store-admin.ts';

/** The URLs of a cluster and the directory of its certificates. */
export interface ClusterEndpoints {
  readonly server: string;
  /** Client URLs of the store's members: kv-1, kv-2, … */
  readonly storeEndpoints: readonly string[];
  /** Names the members, if they are not numbered in the order of `storeEndpoints`. */
  readonly allMembers?: readonly { readonly name: string }[];
  readonly pki: string;
  readonly options?: Pick<ClusterOptions, 'cni'>;
  /** Set if the cluster uses an external etcd. */
  readonly etcd?: EtcdOptions | undefined;
}

/** The store's members. Members of an external etcd are named by their host and port. */
export function storeMembersOf({ storeEndpoints, allMembers, etcd }: ClusterEndpoints): readonly MemberEndpoint[] {
  const nameOf = (i: number): string => allMembers?.[i]?.name ?? `kv-${i + 1}`;
  return storeEndpoints.map((url, i) => ({ name: etcd === undefined ? nameOf(i) : new URL(url).host, url }));
}

/** @throws RefusedError that names a missing, unreadable or damaged file */
async function openStoreFiles(paths: TlsFiles, { isOwn }: { readonly isOwn: boolean }): Promise<DynamicTls> {
  return await DynamicTls.ofFiles(paths).catch((cause: NodeJS.ErrnoException) => {
    // `naru up` regenerates its own files, but those of an external etcd belong to the user.
    if (isOwn && cause instanceof InvalidTlsError)
      throw damagedCredentials(cause.part === 'ca' ? (paths.ca ?? '') : `${paths.cert} or its key`, cause);
    if (isOwn && cause.code === 'ENOENT') throw damagedCredentials(cause.path ?? '', cause);
    throw new RefusedError(`failed to read the store's credentials: ${cause.message}`, { cause });
  });
}

/**
 * Loads the CLI's TLS credentials: the admin's for the API servers and kubelets, and the API server's client certificate for the
 * store. Both are reloaded from disk until the signal aborts.
 */
export async function watchCredentials(
  { pki, etcd }: ClusterEndpoints,
  signal: AbortSignal,
): Promise<{ readonly cluster: DynamicTls; readonly store: DynamicTls }> {
  // The admin kubeconfig is in the certificate directory or its parent.
  const dirs = [pki, dirname(pki)];
  const kubeconfig = dirs.map((each) => join(each, files.adminKubeconfig)).find((each) => existsSync(each));
  if (kubeconfig === undefined)
    throw new NotRunningError(`no cluster found: there is no ${files.adminKubeconfig} in ${dirs.join(' or ')}`);
  const readAdmin = async (): Promise<TlsMaterial> => await kubeconfigTls(kubeconfig, await readKubeconfig(kubeconfig));
  const admin = await readAdmin().catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'EACCES') throw new RefusedError(error.message, { cause: error });
    return undefined;
  });
  if (admin?.cert === undefined || !succeeds(() => checkTls(admin))) throw damagedCredentials(kubeconfig);
  const cluster = new DynamicTls(admin, readAdmin);
  const store = await openStoreFiles(storeTlsFiles(pki, etcd), { isOwn: etcd === undefined });
  for (const each of [cluster, store]) void each.follow({ clock: systemClock, logger: silentLogger() }, signal);
  return { cluster, store };
}
