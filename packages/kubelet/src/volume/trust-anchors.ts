import { clusterTrustBundles, labelSelectorFrom, type ClusterTrustBundle, type Model } from '@naru/api';
import { listAll } from '@naru/client';
import { encodePem, pemBlocks } from '@naru/component';
import { PodWatch, type PodWatchOptions } from './pod-watch.ts';

type Projection = Model<'V1ClusterTrustBundleProjection'>;

/** Provides the files of `clusterTrustBundle` projections. */
export class TrustAnchors {
  readonly #options: PodWatchOptions;
  readonly #watch: PodWatch<ClusterTrustBundle>;

  constructor(options: PodWatchOptions) {
    this.#options = options;
    this.#watch = new PodWatch(clusterTrustBundles, {}, options);
  }

  /** The certificates of the selected bundles in PEM, each once. @throws Error if a required projection selects none */
  async pemOf(podUid: string, projection: Projection): Promise<string> {
    const { client, signal } = this.#options;
    const informer = this.#watch.acquire(podUid);
    const all = informer.hasSynced ? informer.list() : (await listAll(client, clusterTrustBundles, { signal })).items;
    const selected = all.filter(selectorOf(projection));
    if (selected.length === 0 && projection.optional !== true)
      throw new Error(
        projection.name === undefined
          ? 'combination of signerName and labelSelector matched zero ClusterTrustBundles'
          : `while getting ClusterTrustBundle: clustertrustbundle.certificates.k8s.io "${projection.name}" not found`,
      );
    const certificates = selected.flatMap(({ spec }) => pemBlocks(spec.trustBundle).map(encodePem));
    // Sorted, so that the file changes only if the set does.
    return [...new Set(certificates)].toSorted().join('');
  }

  async forget(podUid: string): Promise<void> {
    await this.#watch.release(podUid);
  }
}

/** Without a label selector, a signer name selects nothing. */
function selectorOf({ name, signerName, labelSelector }: Projection): (bundle: ClusterTrustBundle) => boolean {
  if (name !== undefined) return ({ metadata }) => metadata.name === name;
  const selector = labelSelector && labelSelectorFrom(labelSelector);
  return ({ metadata, spec }) => spec.signerName === signerName && selector?.matches(metadata.labels) === true;
}
