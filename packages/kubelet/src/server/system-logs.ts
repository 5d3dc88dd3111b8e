import { open, readdir, realpath, stat } from 'node:fs/promises';
import { join, sep } from 'node:path';
import type { FastifyInstance, FastifyReply } from 'fastify';

const TEXT = 'text/plain; charset=utf-8';

const escapeHtml = (text: string): string => text.replaceAll(/[&<>"']/gu, (each) => `&#${each.codePointAt(0)};`);

/** Serves the files and directory listings of the node's log directory at `/logs/`. Symlinks that leave it are not followed. */
export function serveSystemLogs(app: FastifyInstance, dir: string): void {
  app.get('/logs', async (_request, reply) => await reply.redirect('logs/', 301));
  app.get<{ Params: { '*': string }; Querystring: { query?: string } }>('/logs/*', async ({ params, query }, reply) => {
    if (query.query !== undefined)
      return await reply.code(400).type(TEXT).send('log queries are not supported; request a file under /logs/\n');
    try {
      return await send(reply, await realpath(dir), params['*']);
    } catch (error) {
      const isForbidden = (error as NodeJS.ErrnoException).code === 'EACCES';
      return isForbidden ? await reply.code(403).type(TEXT).send('403 Forbidden\n') : await notFound(reply);
    }
  });
}

async function notFound(reply: FastifyReply): Promise<FastifyReply> {
  reply.callNotFound();
  return await reply;
}

async function send(reply: FastifyReply, root: string, name: string): Promise<FastifyReply> {
  const path = await realpath(join(root, name));
  if (!`${path}${sep}`.startsWith(`${root}${sep}`)) return await notFound(reply);
  const found = await stat(path);
  void reply.header('x-content-type-options', 'nosniff');
  if (found.isFile()) return await reply.type(TEXT).send((await open(path)).createReadStream());
  if (!found.isDirectory()) return await notFound(reply);
  const last = name.slice(name.lastIndexOf('/') + 1);
  // Redirect to add the trailing slash, because the listing's links are relative.
  if (last !== '') return await reply.redirect(`${encodeURIComponent(last)}/`, 301);
  const links = (await readdir(path, { withFileTypes: true })).map((entry) => {
    const end = entry.isDirectory() ? '/' : '';
    return `<a href="${encodeURIComponent(entry.name)}${end}">${escapeHtml(entry.name)}${end}</a>\n`;
  });
  return await reply.type('text/html; charset=utf-8').send(`<pre>\n${links.toSorted().join('')}</pre>\n`);
}
