// The frontend. `POST /tickets?passenger=NAME` buys a ticket; `GET /tickets` lists tickets and the worker that processed each.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { database } from './database.mjs';

const routes = {
  'GET /healthz': async () => {
    await database.query('select 1 from tickets limit 1');
    return 'ok\n';
  },
  'GET /tickets': async () => {
    const { rows } = await database.query('select id, passenger, boarded_by from tickets order by id');
    return rows.map((row) => `${row.id} ${row.passenger} ${row.boarded_by ?? '-'}\n`).join('');
  },
  'POST /tickets': async (url) => {
    const passenger = url.searchParams.get('passenger');
    const { rows } = await database.query('insert into tickets (passenger) values ($1) returning id', [passenger]);
    return `${rows[0].id}\n`;
  },
};

let isLeaving = false;
async function serve(request, response) {
  if (isLeaving) response.setHeader('connection', 'close');
  const url = new URL(request.url, 'http://web');
  const route = routes[`${request.method} ${url.pathname}`];
  try {
    if (route === undefined) response.writeHead(404).end();
    else response.end(await route(url));
  } catch ({ message }) {
    response.writeHead(503).end(`${message}\n`);
  }
}
const server = createServer((request, response) => void serve(request, response));
server.listen(8080);

// Drain with `connection: close` first: closing a keep-alive connection would race with the client's next request.
await once(process, 'SIGTERM');
isLeaving = true;
await delay(3000);
server.close();
await once(server, 'close');
await database.end();
