import {
  boundToClaim,
  isClaimBound,
  keyOf,
  persistentVolumeClaims,
  persistentVolumes,
  volumeAnnotations,
  volumeMatchesNode,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Stored,
} from '@naru/api';
import type { Client } from '@naru/client';
import type { Clock } from '@naru/component';
import { isLater, type VolumeCache } from './cache/volume-cache.ts';
import { ChangeWaiter } from './change-waiter.ts';
import type { PodInfo } from './framework/pod-info.ts';
import { podVolumesAt } from './plugins/volume-binding.ts';
import type { SchedulingQueue } from './queue/scheduling-queue.ts';

/** The PersistentVolume and claim updates that the scheduler has assumed for a pod, whether or not they are written yet. */
export interface AssumedVolumes {
  readonly node: Stored<Node>;
  readonly volumes: readonly PersistentVolume[];
  readonly claims: readonly PersistentVolumeClaim[];
  /** Keys of the claims that must become bound before the pod is bound. */
  readonly claimKeys: readonly string[];
}

interface VolumeBinderOptions {
  readonly client: Client;
  readonly cache: VolumeCache;
  readonly queue: Pick<SchedulingQueue, 'moveOnEvent'>;
  readonly clock: Clock;
  /** Whether the pod still exists and the scheduler is still running. */
  readonly podExists: (pod: PodInfo) => boolean;
}

/**
 * Binds a pod's volumes before the pod itself is bound. It pre-binds matching PersistentVolumes, triggers provisioning for the
 * other claims, and waits until the controllers have bound them all.
 */
export class VolumeBinder {
  readonly #options: VolumeBinderOptions;
  readonly #changes: ChangeWaiter;

  constructor(options: VolumeBinderOptions) {
    this.#options = options;
    this.#changes = new ChangeWaiter(options.clock);
    const wake = (): void => this.wake();
    options.cache.claims.addHandlers({ updated: wake, deleted: wake });
    options.cache.volumes.addHandlers({ added: wake, updated: wake });
  }

  /** Makes the waiting bindings check their pods and claims now. */
  wake(): void {
    this.#changes.wake();
  }

  /** Records the pod's volume bindings on this node in the assume cache; undefined if there is nothing to bind. */
  assume(pod: PodInfo, node: Stored<Node>): AssumedVolumes | undefined {
    const { cache } = this.#options;
    const found = podVolumesAt(pod, node, cache);
    if (found === undefined) return undefined;
    const volumes = found.bindings.map(({ volume, claim }) => boundToClaim(volume, claim));
    const claims = found.provisions.map((claim) => {
      const annotations = { ...claim.metadata.annotations, [volumeAnnotations.selectedNode]: node.metadata.name };
      return { ...claim, metadata: { ...claim.metadata, annotations } };
    });
    for (const volume of volumes) cache.assumedVolumes.set(volume);
    for (const claim of claims) cache.assumedClaims.set(claim);
    const claimKeys = [...found.bindings.map(({ claim }) => claim), ...claims].map(keyOf);
    return { node, volumes, claims, claimKeys };
  }

  /** Discards the assumed updates, and requeues the pods that may have been rejected because of them. */
  forget({ volumes, claims }: AssumedVolumes): void {
    const { cache, queue } = this.#options;
    for (const volume of volumes) cache.assumedVolumes.forget(volume);
    for (const claim of claims) cache.assumedClaims.forget(claim);
    if (volumes.length > 0) queue.moveOnEvent({ kind: 'PersistentVolumeChange' });
    for (const claim of claims) queue.moveOnEvent({ kind: 'PersistentVolumeClaimChange', claim });
  }

  /** Writes the assumed updates and waits until all claims are bound. @throws Error on failure or timeout */
  async bind(pod: PodInfo, assumed: AssumedVolumes, options: { readonly timeoutMs: number }): Promise<void> {
    const { client, cache, clock } = this.#options;
    const written = new Map<string, PersistentVolumeClaim>();
    for (const volume of assumed.volumes) cache.assumedVolumes.set(await client.update(persistentVolumes, volume));
    for (const claim of assumed.claims) {
      const now = await client.update(persistentVolumeClaims, claim);
      cache.assumedClaims.set(now);
      written.set(keyOf(now), now);
    }
    const end = clock.monotonic() + options.timeoutMs;
    while (!this.#isBound(pod, assumed, written)) {
      const left = end - clock.monotonic();
      if (left <= 0) throw new Error('binding volumes: context deadline exceeded');
      await this.#changes.wait(left);
    }
  }

  /** Whether all claims are bound. @throws Error if binding can no longer succeed */
  #isBound(
    pod: PodInfo,
    { node, claimKeys }: AssumedVolumes,
    written: ReadonlyMap<string, PersistentVolumeClaim>,
  ): boolean {
    const { cache, podExists } = this.#options;
    const fail = (why: string): Error => new Error(`binding volumes: ${why}`);
    if (!podExists(pod)) throw fail('pod does not exist any more');
    let isBound = true;
    for (const key of claimKeys) {
      const name = key.slice(key.indexOf('/') + 1);
      const claim = cache.claims.get(pod.namespace, name);
      if (claim === undefined) throw fail(`persistentvolumeclaim "${name}" not found`);
      const asked = written.get(key);
      if (asked !== undefined && isLater(asked, claim)) isBound = false;
      else if (
        asked !== undefined &&
        claim.metadata.annotations?.[volumeAnnotations.selectedNode] !== node.metadata.name
      )
        // A provisioner signals failure by removing the selected-node annotation.
        throw fail(`provisioning failed for PVC "${name}"`);
      else if (isClaimBound(claim)) {
        const volume = cache.volumes.get('', claim.spec?.volumeName ?? '');
        if (volume !== undefined && !volumeMatchesNode(volume, node))
          throw fail(`pv "${volume.metadata.name}" node affinity doesn't match node "${node.metadata.name}"`);
      } else isBound = false;
    }
    return isBound;
  }
}
