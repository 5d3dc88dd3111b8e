import { initAndRegularContainers } from '@naru/api';
import { MAX_NODE_SCORE, type Plugin } from '../framework/plugin.ts';

const MIB = 1024 * 1024;
/** A total image size up to this threshold scores 0, because such images pull quickly. */
const MIN_THRESHOLD_BYTES = 23 * MIB;
/** The image size per container or image volume at which the score reaches its maximum. */
const MAX_CONTAINER_THRESHOLD_BYTES = 1000 * MIB;

interface WantedImages {
  /** The fraction of nodes that have each image, by normalized image name. */
  readonly spread: ReadonlyMap<string, number>;
  readonly images: readonly string[];
}

/** Adds `:latest` to a name without tag or digest. */
function normalizeImageName(name: string): string {
  return name.lastIndexOf(':') <= name.lastIndexOf('/') ? `${name}:latest` : name;
}

/** Prefers nodes that already have the pod's images. Images on few nodes count less, to avoid concentrating pods there. */
export const imageLocality: Plugin<undefined, WantedImages> = {
  name: 'ImageLocality',
  events: [],
  preScore(pod, _nodes, snapshot) {
    const spec = pod.pod.spec;
    const images = [
      ...initAndRegularContainers(spec).map(({ image }) => image),
      ...(spec?.volumes ?? []).map(({ image }) => image?.reference),
    ].flatMap((image) => (image === undefined ? [] : normalizeImageName(image)));
    const spread = new Map(
      images.map((image) => [image, snapshot.nodesWithImage(image) / Math.max(1, snapshot.nodes.length)] as const),
    );
    const known = images.some((image) => (spread.get(image) ?? 0) > 0);
    return known ? { spread, images } : undefined;
  },
  score(_pod, node, { spread, images }) {
    let sum = 0;
    for (const image of images) sum += Math.trunc((node.images.get(image) ?? 0) * (spread.get(image) ?? 0));
    const max = MAX_CONTAINER_THRESHOLD_BYTES * images.length;
    const clamped = Math.min(Math.max(sum, MIN_THRESHOLD_BYTES), max);
    return Math.trunc((MAX_NODE_SCORE * (clamped - MIN_THRESHOLD_BYTES)) / (max - MIN_THRESHOLD_BYTES));
  },
};
