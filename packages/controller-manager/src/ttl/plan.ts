export const TTL_ANNOTATION = 'node.alpha.kubernetes.io/ttl';

/** How long kubelets may cache Secrets and ConfigMaps, by cluster size (upstream's boundaries). */
const steps: readonly { readonly nodesMin: number; readonly nodesMax: number; readonly seconds: number }[] = [
  { nodesMin: 0, nodesMax: 100, seconds: 0 },
  { nodesMin: 90, nodesMax: 500, seconds: 15 },
  { nodesMin: 450, nodesMax: 1000, seconds: 30 },
  { nodesMin: 900, nodesMax: 2000, seconds: 60 },
  { nodesMin: 1800, nodesMax: Infinity, seconds: 300 },
];

/** The TTL for a cluster size. The steps overlap for hysteresis: the `present` TTL is kept while the size is within its step. */
export function ttlSeconds(nodes: number, present: number | undefined): number {
  const fitting = steps.filter(({ nodesMin, nodesMax }) => nodes >= nodesMin && nodes <= nodesMax);
  return (fitting.find(({ seconds }) => seconds === present) ?? fitting[0])?.seconds ?? 0;
}
