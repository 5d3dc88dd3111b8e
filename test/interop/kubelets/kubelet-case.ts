// The structure of a case of the kubelet differential test.
import type { ConfigMap, PersistentVolume, Pod, PodSpec, Secret } from '@naru/api';
import type { KubeletCluster } from './kubelet-cluster.ts';

/**
 * When a pod is observed:
 * - `ends`: it has succeeded or failed, which includes a rejection at admission;
 * - `runs`: all its containers have printed the line `ready`;
 * - `waits`: all its containers wait with an error;
 * - `{ failedMounts }`: it has that many different FailedMount events;
 * - `{ matches }`: its status lines match this regular expression.
 */
export type Outcome = 'ends' | 'runs' | 'waits' | { readonly failedMounts: number } | { readonly matches: string };

interface StepContext {
  readonly cluster: KubeletCluster;
  /** The node's name, which is also the namespace of its pods. */
  readonly node: string;
  /** The uids of the case's pods, by name. */
  readonly pods: ReadonlyMap<string, string>;
}

export type Step =
  /** Runs a shell script in the case's host directory, and observes its output. */
  | { readonly host: string }
  /** Creates the object or replaces its data, then makes the case's pods sync. */
  | { readonly configMap: string; readonly data: NonNullable<ConfigMap['data']> }
  | { readonly secret: string; readonly stringData: NonNullable<Secret['stringData']>; readonly type?: string }
  /** Creates a PersistentVolume and a claim of this name, and waits until they are bound. */
  | { readonly claim: string; readonly volume: NonNullable<PersistentVolume['spec']> }
  /** Creates a pod if there is a `spec`; then observes its whole status, logs and FailedMount events. */
  | {
      readonly pod: string;
      readonly metadata?: Pod['metadata'];
      readonly spec?: PodSpec;
      readonly until: Outcome;
    }
  /** Sends a strategic merge patch to a pod, or to a subresource such as `NAME/resize`. */
  | { readonly patch: string; readonly body: object }
  /** Deletes a pod and waits until it has terminated. A finalizer keeps it for later steps. */
  | { readonly terminate: string }
  /** Waits until a pod's status lines match a regular expression, and observes nothing. */
  | { readonly awaitStatus: string; readonly matches: string }
  /** Waits until a pod has an event with each of the reasons, and observes the distinct events with those reasons. */
  | { readonly events: string; readonly reasons: readonly string[] }
  /** Runs `kubectl exec` in a pod, and observes its output and exit code. */
  | { readonly exec: string; readonly container?: string; readonly command: readonly string[] }
  /** Sends SIGKILL to the pause process of a pod's sandbox. */
  | { readonly killSandbox: string }
  /** Observes the lines that a function returns. */
  | { readonly observe: (context: StepContext) => Promise<readonly string[]> }
  /** Deletes a pod, and waits until it has gone and its mounts with it. The pods that a case leaves are deleted the same way. */
  | { readonly delete: string };

/** Cases run concurrently in one namespace, so their objects need different names. `$HOST` in a step is the case's host directory. */
export interface KubeletCase {
  readonly name: string;
  readonly steps: readonly Step[];
  /** Matches what Kubernetes' kubelet does, with or without the `status.` lines, so that a case cannot pass by failing on both nodes. */
  readonly expected: RegExp;
  /** Matches the text that depends on timing, the node's size or the kubelet's version, which is masked. */
  readonly varying?: RegExp;
  /** Why we differ on purpose. Such a case runs only on our kubelet, which must match `expected`. */
  readonly differs?: string;
}

/**
 * Shell functions for scripts, in containers and on the host.
 * - `mounts PATH...`: the mounts at and below each path, with options, propagation and file system;
 * - `files PATH...`: mode, owner, group, type and link target of all that is below each path;
 * - `writes PATH...`: whether a file can be created in each directory;
 * - `show PATH...`: the first two.
 */
export const shellFunctions = String.raw`
mounts() { for p; do
  awk -v p="$p" '$5 == p || index($5, p "/") == 1 {
    tags = ""; for (i = 7; $i != "-"; i++) { sub(/:.*/, "", $i); tags = tags " " $i }
    print "mount", $5, $6, $(i + 1), $(i + 3) tags }' /proc/self/mountinfo | sort
done; }
files() { for p; do find "$p" | sort | while read -r f; do stat -c '%a %u:%g %F %N' "$f"; done; done; }
writes() { for p; do if touch "$p/written" 2>/dev/null; then echo "writable $p"; else echo "not writable $p"; fi; done; }
show() { mounts "$@"; files "$@"; }
`;
