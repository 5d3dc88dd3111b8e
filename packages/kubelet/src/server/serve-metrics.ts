import type { IncomingMessage } from 'node:http';
import { promisify } from 'node:util';
import { constants, gzip } from 'node:zlib';
import { healthMetricsOf } from '@naru/component';
import type { FastifyInstance } from 'fastify';
import { cadvisorMetrics } from '../plan/cadvisor-metrics.ts';
import { resourceMetrics } from '../plan/usage.ts';
import type { NodeApi } from './node-api.ts';

const endpoints: Readonly<Record<string, (node: NodeApi) => Promise<string>>> = {
  '/metrics': async ({ registry }) => await registry.metrics(),
  '/metrics/cadvisor': async ({ cadvisorSamples, machine }) => cadvisorMetrics(await cadvisorSamples(), machine()),
  '/metrics/probes': async ({ probeRegistry }) => await probeRegistry.metrics(),
  '/metrics/resource': async ({ usage }) => resourceMetrics(await usage()),
  '/metrics/slis': async ({ registry }) => await healthMetricsOf(registry).registry.metrics(),
};

/** Serves the Prometheus endpoints, with gzip if the client accepts it: /metrics/cadvisor has megabytes on a full node. */
export function serveMetrics(app: FastifyInstance, nodeOf: (request: IncomingMessage) => NodeApi): void {
  for (const [path, render] of Object.entries(endpoints))
    app.get(path, async ({ raw }, reply) => {
      const text = await render(nodeOf(raw));
      void reply.type('text/plain; version=0.0.4; charset=utf-8');
      if (raw.headers['accept-encoding']?.includes('gzip') !== true) return text;
      void reply.header('content-encoding', 'gzip');
      return await promisify(gzip)(text, { level: constants.Z_BEST_SPEED });
    });
}
