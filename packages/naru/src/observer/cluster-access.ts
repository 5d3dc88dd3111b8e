import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import {
  DynamicTls,
  kubeconfigTls,
  readKubeconfig,
  silentLogger,
  systemClock,
  type TlsMaterial,
} from '@naru/component';
import { NotRunningError } from '../errors.ts';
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
    throw new NotRunningError(`no cluster was found: there is no ${files.adminKubeconfig} in ${folders.join(' or ')}`);
  const readAdmin = async (): Promise<TlsMaterial> => await kubeconfigTls(kubeconfig, await readKubeconfig(kubeconfig));
  const cluster = new DynamicTls(await readAdmin(), readAdmin);
  const store = await DynamicTls.ofFiles(storeTlsFiles(pki, etcd));
  for (const each of [cluster, store]) void each.follow({ clock: systemClock, logger: silentLogger() }, signal);
  return { cluster, store };
}
