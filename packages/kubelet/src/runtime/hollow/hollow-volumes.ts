import { claimReferencesOf, type Pod, type Stored, type Volume } from '@naru/api';
import type { Client } from '@naru/client';
import { messageOf, type Cancel, type Clock } from '@naru/component';
import type { ObjectCache } from '../../object-cache.ts';
import { usedVolumesOf } from '../../plan/pod-spec.ts';
import type { PodRecorder } from '../../pod/pod-events.ts';
import type { PodStorage } from '../../pod/pod-storage.ts';
import type { PodSandbox } from '../../runtime-service.ts';
import { findClaimedVolume } from '../../volume/claimed-volumes.ts';
import { ProjectedFiles } from '../../volume/projected-files.ts';
import { runStep } from '../../volume/volume-plugin.ts';
import { unresolvedError } from '../../volume/volume-resolver.ts';

/** The delay before volumes are checked again. It doubles up to the period at which a FailedMount event is repeated. */
const RECHECK_MS = 250;
const EVENT_MS = 120_000;
/** The longest delay for a pod with claims, which a node may read but not watch. */
const CLAIM_RECHECK_MS_MAX = 2000;
/** In every namespace, and part of every pod's service account volume. Reading it would cost a watch per node and namespace. */
const ROOT_CA = 'kube-root-ca.crt';

const noPaths: ReadonlyMap<string, string> = new Map();

interface HollowVolumesOptions {
  readonly client: Client;
  readonly objects: ObjectCache;
  readonly recorder: PodRecorder;
  /** Asks for another sync of a pod that waits for a volume. */
  readonly wake: (podUid: string) => void;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** A pod that waits for its volumes. */
interface Waiting {
  readonly delayMs: number;
  readonly cancel: Cancel;
  /** The messages of the latest FailedMount events, and when they were recorded. */
  readonly messages: string;
  readonly reportedAt: number;
}

/** The part of a volume that refers to ConfigMaps and Secrets; undefined if there is none. */
function objectSources(volume: Volume): Volume | undefined {
  if ((volume.configMap ?? volume.secret) !== undefined) return volume;
  const sources = volume.projected?.sources?.filter(
    ({ configMap, secret }) => secret !== undefined || (configMap !== undefined && configMap.name !== ROOT_CA),
  );
  return sources === undefined || sources.length === 0 ? undefined : { name: volume.name, projected: { sources } };
}

/** Holds a hollow pod back until the ConfigMaps, Secrets and claims of its volumes are usable. It mounts nothing. */
export class HollowVolumes implements PodStorage {
  readonly #options: HollowVolumesOptions;
  readonly #files: ProjectedFiles;
  readonly #waiting = new Map<string, Waiting>();

  constructor(options: HollowVolumesOptions) {
    this.#options = options;
    this.#files = new ProjectedFiles({ objects: options.objects, tokens: { token: async () => '' }, isolates: false });
  }

  async setUpVolumes(
    pod: Stored<Pod>,
    sandbox: PodSandbox | undefined,
  ): Promise<ReadonlyMap<string, string> | undefined> {
    // A mounted volume keeps its content when its source is deleted.
    if (sandbox !== undefined) return noPaths;
    const problems = await this.#problems(pod);
    this.#options.signal.throwIfAborted();
    if (problems.length > 0) {
      this.#wait(pod, problems);
      return undefined;
    }
    this.#stopWaiting(pod.metadata.uid);
    return noPaths;
  }

  nextCredentialRenewal(): undefined {
    return undefined;
  }

  terminationMessage(): undefined {
    return undefined;
  }

  async unmount(podUid: string): Promise<void> {
    this.#stopWaiting(podUid);
    await this.#options.objects.release(podUid);
  }

  async tearDown(podUid: string): Promise<void> {
    await this.unmount(podUid);
  }

  async removeLogs(): Promise<void> {}

  async removeOrphans(): Promise<void> {}

  /** The message of a FailedMount event for each volume that cannot be mounted. */
  async #problems(pod: Stored<Pod>): Promise<readonly string[]> {
    const { client, signal } = this.#options;
    const problems: string[] = [];
    const facts = { pod, podIPs: [], hostIPs: [], allocatable: {} };
    const used = new Set(usedVolumesOf(pod));
    for (const volume of [...used].flatMap((each) => objectSources(each) ?? []))
      await runStep(
        'MountVolume.SetUp',
        volume.name,
        async () => await this.#files.payloadOf(facts, volume, signal),
      ).catch((error: unknown) => problems.push(messageOf(error)));
    for (const reference of claimReferencesOf(pod).filter(({ volume }) => used.has(volume)))
      await findClaimedVolume(client, pod, reference, signal).catch((error: unknown) =>
        problems.push(unresolvedError(reference.volume.name, error).message),
      );
    return problems;
  }

  #wait(pod: Stored<Pod>, problems: readonly string[]): void {
    const { recorder, wake, clock } = this.#options;
    const { uid } = pod.metadata;
    const before = this.#waiting.get(uid);
    before?.cancel();
    const messages = problems.join('\n');
    const now = clock.monotonic();
    const isReported = before?.messages === messages && now - before.reportedAt < EVENT_MS;
    if (!isReported)
      for (const message of problems) recorder.event(pod, { type: 'Warning', reason: 'FailedMount', message });
    const delayMsMax = claimReferencesOf(pod).length > 0 ? CLAIM_RECHECK_MS_MAX : EVENT_MS;
    const delayMs = before === undefined ? RECHECK_MS : Math.min(delayMsMax, before.delayMs * 2);
    const cancel = clock.after(delayMs, () => wake(uid), { kind: 'periodic' });
    this.#waiting.set(uid, { delayMs, cancel, messages, reportedAt: isReported ? before.reportedAt : now });
  }

  #stopWaiting(podUid: string): void {
    this.#waiting.get(podUid)?.cancel();
    this.#waiting.delete(podUid);
  }
}
