/** The file through which kube-proxy tells its node's kubelet which pods the NetworkPolicy rules cover. */
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';

export type NetworkPolicyState =
  /** `obstacle` says why, if kube-proxy was asked to enforce them. */
  | { readonly enforces: false; readonly obstacle?: string | undefined }
  | {
      readonly enforces: true;
      /** Whether the cluster has any NetworkPolicy. */
      readonly hasPolicies: boolean;
      /** By address, the UID of the local pod for which the rules in the kernel were written. */
      readonly pods: Readonly<Record<string, string>>;
    };

/** Replaces the file atomically. It describes kernel state, so it need not survive a reboot. */
export async function writeNetworkPolicyState(path: string, state: NetworkPolicyState): Promise<void> {
  await mkdir(dirname(path), { recursive: true, mode: 0o711 });
  await writeFile(`${path}.new`, JSON.stringify(state), { mode: 0o644 });
  await rename(`${path}.new`, path);
}

/** Resolves with undefined if the file is missing or malformed. */
export async function readNetworkPolicyState(path: string): Promise<NetworkPolicyState | undefined> {
  try {
    const { enforces, obstacle, hasPolicies, pods } = JSON.parse(await readFile(path, 'utf8')) as Record<
      string,
      unknown
    >;
    if (enforces === false) return { enforces, ...(typeof obstacle === 'string' && { obstacle }) };
    if (enforces !== true || typeof hasPolicies !== 'boolean' || typeof pods !== 'object' || pods === null)
      return undefined;
    return { enforces, hasPolicies, pods: pods as Record<string, string> };
  } catch {
    return undefined;
  }
}
