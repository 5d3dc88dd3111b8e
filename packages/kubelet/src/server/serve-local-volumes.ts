/** A naru extension: the endpoints through which the local volume provisioner creates and deletes volumes, and `naru status` checks them. */
import type { IncomingMessage } from 'node:http';
import { isDns1123Subdomain } from '@naru/api';
import type { FastifyInstance } from 'fastify';
import type { LocalVolumes } from '../volume/local-volumes.ts';

export type ServedVolumes = Pick<LocalVolumes, 'create' | 'delete' | 'report'>;

export function serveLocalVolumes(app: FastifyInstance, volumesOf: (request: IncomingMessage) => ServedVolumes): void {
  type Run = (volumes: ServedVolumes, name: string) => Promise<object>;
  const serve = (method: 'PUT' | 'DELETE', run: Run): void => {
    app.route<{ Params: { name: string } }>({
      method,
      url: '/localVolumes/:name',
      handler: async ({ params: { name }, raw }, reply) => {
        const [problem] = isDns1123Subdomain(name);
        // The provisioner puts the text into an event.
        const fail = async (code: number, message: string): Promise<unknown> =>
          await reply.code(code).type('text/plain; charset=utf-8').send(message);
        if (problem !== undefined) return await fail(400, `invalid volume name: ${problem}`);
        return await run(volumesOf(raw), name).catch(async (error: Error) => await fail(500, error.message));
      },
    });
  };
  app.get<{ Querystring: { sizes?: string } }>(
    '/localVolumes',
    async ({ raw, query }) => await volumesOf(raw).report({ withSizes: query.sizes !== undefined }),
  );
  serve('PUT', async (volumes, name) => ({ path: await volumes.create(name) }));
  serve('DELETE', async (volumes, name) => {
    await volumes.delete(name);
    return {};
  });
}
