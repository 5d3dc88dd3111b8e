/** Runs the checks of `/healthz`, `/livez` and `/readyz` with upstream's output, and keeps their results for `/metrics/slis`. */
import type { IncomingHttpHeaders } from 'node:http';
import { Counter, Gauge, Registry } from 'prom-client';

/** A health check. It fails by throwing or rejecting. */
export type HealthCheck = () => void | Promise<void>;

export const healthEndpoints = ['healthz', 'livez', 'readyz'] as const;
export type HealthEndpoint = (typeof healthEndpoints)[number];

/** The check that every component has. */
export const pingChecks: ReadonlyMap<string, HealthCheck> = new Map([['ping', () => undefined]]);

/** Lets a supervisor tell which of the processes on a shared port has answered: the one with that pid echoes the header. */
export const PID_HEADER = 'naru-pid';

export function confirmPid(
  request: { readonly headers: IncomingHttpHeaders },
  response: { setHeader(name: string, value: string): unknown },
): void {
  const pid = String(process.pid);
  if (request.headers[PID_HEADER] === pid) response.setHeader(PID_HEADER, pid);
}

interface HealthResponse {
  readonly code: number;
  readonly text: string;
}

interface HealthRequest {
  readonly endpoint: string;
  /** The single check to run, as for `/readyz/CHECK`. Default: all. */
  readonly check?: string;
  readonly query: URLSearchParams;
}

interface HealthMetrics {
  readonly registry: Registry;
  readonly latest: Gauge<'name' | 'type'>;
  readonly total: Counter<'name' | 'status' | 'type'>;
}

const healthMetrics = new WeakMap<Registry, HealthMetrics>();

/** The metrics behind `/metrics/slis`. All servers of a component share them, as they share the `component`'s registry. */
export function healthMetricsOf(component: Registry): HealthMetrics {
  const known = healthMetrics.get(component);
  if (known !== undefined) return known;
  const registry = new Registry();
  const metrics: HealthMetrics = {
    registry,
    latest: new Gauge({
      name: 'kubernetes_healthcheck',
      help: 'Whether the latest run of a health check passed.',
      labelNames: ['name', 'type'],
      registers: [registry],
    }),
    total: new Counter({
      name: 'kubernetes_healthchecks_total',
      help: 'Runs of a health check, by result.',
      labelNames: ['name', 'status', 'type'],
      registers: [registry],
    }),
  };
  const startTime = component.getSingleMetric('process_start_time_seconds');
  if (startTime !== undefined) registry.registerMetric(startTime);
  healthMetrics.set(component, metrics);
  return metrics;
}

/** Answers a health request. As upstream, a request for a single check is not counted. Returns undefined for an unknown check. */
export async function runHealthChecks(
  { endpoint, check = '', query }: HealthRequest,
  checks: ReadonlyMap<string, HealthCheck>,
  component: Registry,
): Promise<HealthResponse | undefined> {
  if (check !== '') {
    const one = checks.get(check);
    if (one === undefined) return undefined;
    const ok = await holds(one);
    return ok ? { code: 200, text: 'ok' } : { code: 500, text: `internal server error: ${check} failed\n` };
  }
  const excluded = new Set(query.getAll('exclude'));
  const lines: string[] = [];
  let healthy = true;
  const { latest, total } = healthMetricsOf(component);
  for (const [name, each] of checks) {
    if (excluded.delete(name)) {
      lines.push(`[+]${name} excluded: ok`);
      continue;
    }
    const ok = await holds(each);
    healthy &&= ok;
    lines.push(ok ? `[+]${name} ok` : `[-]${name} failed: reason withheld`);
    latest.set({ name, type: endpoint }, ok ? 1 : 0);
    total.inc({ name, status: ok ? 'success' : 'error', type: endpoint });
  }
  if (excluded.size > 0)
    lines.push(
      `warn: some health checks cannot be excluded: no matches for ${[...excluded].map((each) => JSON.stringify(each)).join(', ')}`,
    );
  if (!healthy) return { code: 500, text: `${lines.join('\n')}\n${endpoint} check failed\n` };
  return { code: 200, text: query.has('verbose') ? `${lines.join('\n')}\n${endpoint} check passed\n` : 'ok' };
}

async function holds(check: HealthCheck): Promise<boolean> {
  try {
    await check();
    return true;
  } catch {
    return false;
  }
}
