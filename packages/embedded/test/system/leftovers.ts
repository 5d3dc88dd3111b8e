// A program for lifecycle.test.ts. It starts and stops clusters in several ways, and prints the timers and sockets that are left.
import { createHook } from 'node:async_hooks';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { silentLogger, systemEnvironment } from '@naru/component';
import { start } from '../../src/index.ts';

const open = new Map<number, { readonly resource: object; readonly origin: string }>();
createHook({
  init(id, type, _trigger, resource) {
    if (/^(?:Timeout|TCP\w*WRAP)$/u.test(type)) open.set(id, { resource, origin: new Error(type).stack ?? '' });
  },
  destroy: (id) => void open.delete(id),
}).enable();

Error.stackTraceLimit = 16;
const aborted: string[] = [];
await using cluster = await start({ nodes: 2 }, systemEnvironment(silentLogger(), new AbortController().signal));
await cluster[Symbol.asyncDispose]();

// Abort ever later, until a start completes.
for (let turns = 0; ; turns = 2 * turns + 1) {
  const abort = new AbortController();
  const starting = start({ nodes: 1 }, systemEnvironment(silentLogger(), abort.signal));
  const outcome = starting.then(
    async (each) => await each[Symbol.asyncDispose](),
    (error: unknown) => (error as Error).message,
  );
  for (let i = 0; i < turns; i++) await nextTurn();
  abort.abort(new Error('aborted'));
  const message = await outcome;
  if (message === undefined) break;
  aborted.push(message);
}

process.once('beforeExit', () => {
  // Node's HTTP server caches the Date header with a timer of up to a second.
  const left = [...open.values()].map(({ origin }) => origin).filter((origin) => !origin.includes('utcDate'));
  console.log(JSON.stringify({ aborted, left }));
});
