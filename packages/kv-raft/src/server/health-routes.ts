import type { FastifyInstance } from 'fastify';
import { probeChecks, type CheckName, type HealthChecks, type Probe } from './health.ts';

interface Answer {
  readonly isHealthy: boolean;
  readonly body: string;
}

/** Serves `/health`, `/livez`, `/readyz` and each check below the last two, with the parameters and bodies of etcd 3.6. */
export function addHealthRoutes(app: FastifyInstance, health: HealthChecks): void {
  addRoute(app, '/health', async (query) => {
    const serializable = query.get('serializable') === 'true';
    const reason = await health.overall({ exclude: query.getAll('exclude'), serializable });
    // Omit etcd 3.5's empty `reason` when healthy, because scripts compare this body with etcd 3.4's.
    return { isHealthy: reason === undefined, body: JSON.stringify({ health: String(reason === undefined), reason }) };
  });
  for (const probe of Object.keys(probeChecks) as Probe[]) {
    const run = async (names: readonly CheckName[], query: URLSearchParams): Promise<Answer> => {
      const reasons = await Promise.all(names.map(async (name) => await health.check(probe, name)));
      const report = names
        .map((name, i) => (reasons[i] === undefined ? `[+]${name} ok\n` : `[-]${name} failed: ${reasons[i]}\n`))
        .join('');
      if (reasons.some((each) => each !== undefined)) return { isHealthy: false, body: report };
      return { isHealthy: true, body: `${query.has('verbose') ? report : ''}ok\n` };
    };
    addRoute(app, `/${probe}`, async (query) => {
      const included = probeChecks[probe].filter((name) => !query.getAll('exclude').includes(name));
      return await run(included, query);
    });
    for (const name of probeChecks[probe])
      addRoute(app, `/${probe}/${name}`, async (query) => await run([name], query));
  }
}

function addRoute(app: FastifyInstance, url: string, answer: (query: URLSearchParams) => Promise<Answer>): void {
  app.all(url, async (request, reply) => {
    void reply.type('text/plain; charset=utf-8');
    if (request.method !== 'GET' && request.method !== 'HEAD')
      return await reply.code(405).header('allow', 'GET').send('Method Not Allowed\n');
    const { isHealthy, body } = await answer(new URL(request.url, 'http://localhost').searchParams);
    return await (isHealthy ? reply.send(body) : reply.code(503).send(`${body}\n`));
  });
}
