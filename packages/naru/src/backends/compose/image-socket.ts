/**
 * Transfers image archives from `naru load` in the front service to the nodes. Each node listens on a unix socket in a shared
 * volume.
 */
import { once } from 'node:events';
import { chmod, mkdir, readdir, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { basename, join } from 'node:path';
import type { Readable } from 'node:stream';
import { messageOf } from '@naru/component/message-of';
import { Client } from 'undici';
import type { ImageTarget } from '../../host/node-host.ts';

export const SOCKET_DIR = '/sockets';
const SUFFIX = '.sock';

export async function serveImageSocket(dir: string, node: string, load: ImageTarget['load']): Promise<AsyncDisposable> {
  const path = join(dir, `${node}${SUFFIX}`);
  // Archives can be many gigabytes, so requests have no time limit.
  const server = createServer({ requestTimeout: 0 }, (request, response) => {
    load(request).then(
      (names) => response.end(JSON.stringify(names)),
      (error: unknown) => response.writeHead(500).end(messageOf(error)),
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

export async function sendImages(dir: string, node: string, archive: Readable): Promise<readonly string[]> {
  const client = new Client('http://node', { socketPath: join(dir, `${node}${SUFFIX}`), headersTimeout: 0 });
  try {
    const { statusCode, body } = await client.request({ method: 'POST', path: '/', body: archive });
    if (statusCode !== 200) throw new Error(await body.text());
    return (await body.json()) as readonly string[];
  } catch (error) {
    if (!['ENOENT', 'ECONNREFUSED'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    throw new Error(`the node is not running; run \`docker compose start ${node}\` and load again`, { cause: error });
  } finally {
    await client.destroy();
  }
}
