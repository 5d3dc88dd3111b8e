// The worker. It marks tickets as boarded, one at a time; any number of workers can run concurrently.
import { hostname } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { database } from './database.mjs';

const TABLE = 'create table if not exists tickets (id serial primary key, passenger text not null, boarded_by text)';
const BOARD = `
  update tickets set boarded_by = $1
  where id = (select id from tickets where boarded_by is null order by id limit 1 for update skip locked)
`;

process.on('SIGTERM', () => process.exit());
let ready = false;
for (;;)
  try {
    if (!ready) await database.query(TABLE);
    ready = true;
    const { rowCount } = await database.query(BOARD, [hostname()]);
    if (rowCount === 0) await delay(200);
  } catch ({ message }) {
    process.stderr.write(`${message}\n`);
    await delay(1000);
  }
