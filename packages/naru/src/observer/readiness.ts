/** Waits until a cluster that no supervisor manages can run pods. */
import { setTimeout as delay } from 'node:timers/promises';
import { HealthProbe } from '../supervisor/health.ts';
import type { ProcessSpec } from '../topology.ts';
import type { ClusterEndpoints } from './cluster-access.ts';

export interface Readiness {
  readonly processes: readonly Pick<ProcessSpec, 'name' | 'role' | 'healthUrl'>[];
  readonly nodes: number;
}

/** Waiting that lasts longer than this is reported. */
const REPORT_AFTER_MS = 5_000;
const POLL_MS = 250;

/** The store and the API first, since everything else waits for them. */
async function missingParts(endpoints: ClusterEndpoints, { processes, nodes }: Readiness): Promise<readonly string[]> {
  await using probe = await HealthProbe.open(endpoints);
  const isBasic = ({ role }: Pick<ProcessSpec, 'role'>): boolean => role === 'kv' || role === 'apiserver';
  for (const group of [processes.filter(isBasic), processes.filter((each) => !isBasic(each))]) {
    const healthy = await Promise.all(group.map(async (each) => await probe.isHealthy(each)));
    const missing = new Set(group.filter((_, i) => healthy[i] !== true).map(({ name }) => name));
    if (missing.size > 0) return [...missing];
  }
  const ready = (await probe.nodeStates()).filter(({ state }) => state === 'running').length;
  if (ready < nodes) return [`${nodes - ready} of ${nodes} nodes`];
  return nodes === 0 || (await probe.admitsPods()) ? [] : ['the default ServiceAccount'];
}

export async function waitUntilReady(
  endpoints: ClusterEndpoints,
  readiness: Readiness,
  { print, signal }: { readonly print: (line: string) => void; readonly signal: AbortSignal },
): Promise<void> {
  let since = performance.now();
  let said = '';
  while (!signal.aborted) {
    // The certificates may not exist yet.
    const missing = await missingParts(endpoints, readiness).catch(() => ['the certificates']);
    if (missing.length === 0) return;
    const text = `waiting for ${missing.join(', ')}`;
    if (performance.now() - since > REPORT_AFTER_MS && text !== said) {
      print(text);
      said = text;
      since = performance.now();
    }
    await delay(POLL_MS, undefined, { signal }).catch(() => undefined);
  }
}
