// Sends requests to each target in a loop, each on a new connection, until stdin ends. Then prints the results as JSON.
//
//   node steady-requests.ts http://HOST:PORT/PATH… dns://SERVER:PORT/NAME…
import { spawn } from 'node:child_process';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';

const PAUSE_MS = 20;
const TIMEOUT_MS = 20_000;

export interface Tally {
  readonly target: string;
  readonly succeeded: number;
  readonly failures: readonly string[];
}

async function request(url: URL): Promise<void> {
  if (url.protocol === 'dns:') {
    // As in the C library, a lost query is sent again, and a refused one fails.
    const resolver = new Resolver({ timeout: TIMEOUT_MS / 4, tries: 2 });
    resolver.setServers([url.host]);
    await resolver.resolve4(url.pathname.slice(1));
    return;
  }
  const sent = get(url, { agent: false, signal: AbortSignal.timeout(TIMEOUT_MS) });
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  await text(response);
  if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}`);
}

/** Counts from the first success on, which it reports. */
async function repeat(target: string, signal: AbortSignal, onFirst: () => void): Promise<Tally> {
  const failures: string[] = [];
  let succeeded = 0;
  while (!signal.aborted) {
    try {
      await request(new URL(target));
      if (succeeded++ === 0) onFirst();
    } catch (error) {
      if (succeeded > 0) failures.push(`${new Date().toISOString()} ${(error as Error).message}`);
    }
    await delay(PAUSE_MS);
  }
  return { target, succeeded, failures };
}

/** Runs `action` under traffic from a process that `launcher` starts, once every target has answered. */
export async function underTraffic(
  targets: readonly string[],
  action: () => Promise<void>,
  launcher: readonly string[] = [],
): Promise<readonly Tally[]> {
  const [program = '', ...args] = [...launcher, process.execPath, import.meta.filename, ...targets];
  const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  const output = text(child.stdout.setEncoding('utf8').pipe(new PassThrough()));
  try {
    await once(child.stdout, 'data', { signal: AbortSignal.timeout(120_000) });
    await action();
  } finally {
    child.stdin.end();
  }
  return JSON.parse(await output) as readonly Tally[];
}

if (import.meta.main) {
  const targets = process.argv.slice(2);
  const stop = new AbortController();
  process.stdin.resume().once('end', () => stop.abort());
  let silent = targets.length;
  const onFirst = (): void => {
    if (--silent === 0) process.stdout.write('\n');
  };
  const tallies = await Promise.all(targets.map(async (each) => await repeat(each, stop.signal, onFirst)));
  process.stdout.write(JSON.stringify(tallies));
}
