/** Figures from an API server's `apiserver_request_duration_seconds`. */

/** The values of the `verb` label for writes. */
export const writeVerbs = ['POST', 'PUT', 'PATCH', 'APPLY', 'DELETE'] as const;

/** The number of resource requests with these verbs, and the upper bound of the bucket that holds their p99. */
export function requestsIn(
  metrics: string,
  verbs: readonly string[],
): { readonly count: number; readonly p99Ms: number } {
  const buckets = new Map<number, number>();
  for (const [, labels = '', count] of metrics.matchAll(
    /^apiserver_request_duration_seconds_bucket\{(.*)\} (\S+)$/gmu,
  )) {
    const label = (name: string): string => new RegExp(`\\b${name}="([^"]*)"`, 'u').exec(labels)?.[1] ?? '';
    if (label('resource') === '' || !verbs.includes(label('verb'))) continue;
    const boundMs = Number(label('le').replace('Inf', 'Infinity')) * 1000;
    buckets.set(boundMs, (buckets.get(boundMs) ?? 0) + Number(count));
  }
  const count = buckets.get(Infinity) ?? 0;
  const bounds = [...buckets].filter(([, below]) => below >= 0.99 * count).map(([boundMs]) => boundMs);
  return { count, p99Ms: Math.min(...bounds) };
}
