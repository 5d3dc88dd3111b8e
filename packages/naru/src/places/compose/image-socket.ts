/** Gives the front service and the other nodes access to a node's images, through a unix socket in a shared volume. */
import { once } from 'node:events';
import { chmod, mkdir, readdir, rm } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { basename, join } from 'node:path';
import type { Readable } from 'node:stream';
import { json, text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { messageOf } from '@naru/component/message-of';
import { Client } from 'undici';
import type { ImageStore, NodeImage } from '../../host/images/image-store.ts';

export const SOCKET_DIR = '/sockets';
const SUFFIX = '.sock';

/** `POST /[PLATFORM]` loads, `GET /` lists, `GET /NAME` saves, and `DELETE /NAME` removes. */
async function answer(store: ImageStore, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const name = decodeURIComponent(request.url?.slice(1) ?? '');
  if (request.method === 'POST') response.end(JSON.stringify(await store.load(request, name || undefined)));
  else if (request.method === 'DELETE') await store.remove(name).then(() => response.end());
  else if (name === '') response.end(JSON.stringify(await store.list()));
  else await pipeline(store.save(name), response);
}

export async function serveImageSocket(dir: string, store: ImageStore): Promise<AsyncDisposable> {
  const path = join(dir, `${store.node}${SUFFIX}`);
  // Archives can be many gigabytes, so requests have no time limit.
  const server = createServer({ requestTimeout: 0 }, (request, response) => {
    answer(store, request, response).catch((error: unknown) =>
      response.headersSent ? response.destroy() : response.writeHead(500).end(messageOf(error)),
    );
  });
  await mkdir(dir, { recursive: true });
  await rm(path, { force: true });
  await once(server.listen(path), 'listening');
  await chmod(path, 0o600);
  return {
    async [Symbol.asyncDispose]() {
      server.closeAllConnections();
      await server[Symbol.asyncDispose]();
    },
  };
}

/** The nodes that have a socket. A node that was killed leaves its socket behind. */
export async function listImageSockets(dir: string): Promise<readonly string[]> {
  const names = await readdir(dir).catch(() => []);
  return names.filter((each) => each.endsWith(SUFFIX)).map((each) => basename(each, SUFFIX));
}

export function socketImages(dir: string, node: string): ImageStore {
  async function* send(method: string, name = '', archive: Readable | null = null): AsyncGenerator<Buffer> {
    const client = new Client('http://node', { socketPath: join(dir, `${node}${SUFFIX}`), headersTimeout: 0 });
    try {
      const { statusCode, body } = await client.request({
        method,
        path: `/${encodeURIComponent(name)}`,
        body: archive,
      });
      if (statusCode !== 200) throw new Error(await body.text());
      yield* body as AsyncIterable<Buffer>;
    } catch (error) {
      if (!['ENOENT', 'ECONNREFUSED'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
      throw new Error(`the node is not running; run \`docker compose start ${node}\` and try again`, { cause: error });
    } finally {
      await client.destroy();
    }
  }
  return {
    node,
    list: async () => (await json(send('GET'))) as readonly NodeImage[],
    load: async (archive, platform) => (await json(send('POST', platform, archive))) as readonly string[],
    save: (name) => send('GET', name),
    async remove(name) {
      await text(send('DELETE', name));
    },
  };
}
