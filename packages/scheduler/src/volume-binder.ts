import {
  boundToClaim,
  isClaimBound,
  keyOf,
  persistentVolumeClaims,
  persistentVolumes,
  volumeAnnotations,
  volumeIsAt,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Stored,
} from '@naru/api';
import type { Client } from '@naru/client';
import type { Clock } from '@naru/component';
import { isLater, type VolumeCache } from './cache/volume-cache.ts';
import type { PodInfo } from './framework/pod-info.ts';
import { podVolumesAt } from './plugins/volume-binding.ts';

/** What a pod's volumes wait for, as the scheduler has decided it; written or not. */
export interface AssumedVolumes {
  readonly node: Stored<Node>;
  readonly volumes: readonly PersistentVolume[];
  readonly claims: readonly PersistentVolumeClaim[];
  /** Keys of the claims that must be bound in the end. */
  readonly claimKeys: readonly string[];
}

interface VolumeBinderOptions {
  readonly client: Client;
  readonly cache: VolumeCache;
  readonly clock: Clock;
  /** Whether the pod is still wanted. */
  readonly podExists: (pod: PodInfo) => boolean;
}

/**
 * Gets pods their volumes before they are bound: reserves volumes for their claims, asks provisioners for others, and waits until the
 * controllers have bound them.
 */
export class VolumeBinder {
  readonly #options: VolumeBinderOptions;
  readonly #waiting = new Set<() => void>();

  constructor(options: VolumeBinderOptions) {
    this.#options = options;
    const wake = (): void => {
      for (const each of this.#waiting) each();
    };
    options.cache.claims.addHandlers({ updated: wake, deleted: wake });
    options.cache.volumes.addHandlers({ added: wake, updated: wake });
  }

  /** Takes what the pod needs on its node for given from now on; undefined: it has all its volumes. */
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

  forget({ volumes, claims }: AssumedVolumes): void {
    const { assumedVolumes, assumedClaims } = this.#options.cache;
    for (const volume of volumes) assumedVolumes.forget(volume);
    for (const claim of claims) assumedClaims.forget(claim);
  }

  /** Writes what was assumed, and waits until it is so. @throws Error when it cannot be, or takes too long */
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
      await this.#change(left);
    }
  }

  /** @throws Error when there is nothing to wait for any more */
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
        // By taking the annotation away a provisioner says that it cannot.
        throw fail(`provisioning failed for PVC "${name}"`);
      else if (isClaimBound(claim)) {
        const volume = cache.volumes.get('', claim.spec?.volumeName ?? '');
        if (volume !== undefined && !volumeIsAt(volume, node))
          throw fail(`pv "${volume.metadata.name}" node affinity doesn't match node "${node.metadata.name}"`);
      } else isBound = false;
    }
    return isBound;
  }

  async #change(timeoutMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    // A pod's end is no change of a volume: it is looked for each second, as upstream.
    const cancel = this.#options.clock.after(Math.min(timeoutMs, POLL_MS), resolve);
    this.#waiting.add(resolve);
    await promise;
    this.#waiting.delete(resolve);
    cancel();
  }
}

const POLL_MS = 1000;
