import { once } from 'node:events';
import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text as readAll } from 'node:stream/consumers';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { abridge, faults, notes, warnings, type Finding } from '../src/health/finding.ts';
import { describeNotifier, followFindings } from '../src/health/notifier.ts';
import { MESSAGE_BYTES_MAX, postMessage, readNotifyUrl } from '../src/health/webhook.ts';
import { optionChanges } from '../src/machine/option-changes.ts';
import { collectHostFiles } from '../src/places/docker/host-files.ts';
import { newThrottle } from '../src/supervisor/status/repeated-findings.ts';

const URL = 'https://ntfy.example/s3cret';
const scratch = await mkdtemp(join(tmpdir(), 'naru-notifier-'));
t.teardown(async () => await rm(scratch, { recursive: true }));

/** A notifier whose checks the test triggers. */
class Harness implements AsyncDisposable {
  readonly printed: string[] = [];
  dataDir = '';
  failure: string | undefined;
  #posts: string[] = [];
  #found: readonly Finding[] = [];
  #stop = new AbortController();
  #running: Promise<void> | undefined;
  #asleep = Promise.withResolvers<() => void>();

  static async start(): Promise<Harness> {
    const harness = new Harness();
    harness.dataDir = await mkdtemp(join(scratch, 'data-'));
    await harness.restart();
    return harness;
  }

  /** @returns the messages that the start has posted */
  async restart(url = URL): Promise<readonly string[]> {
    await this[Symbol.asyncDispose]();
    [this.#stop, this.#asleep] = [new AbortController(), Promise.withResolvers()];
    const sleep = async (): Promise<void> => await new Promise((resolve) => this.#asleep.resolve(resolve));
    const post = async (text: string): Promise<string | undefined> => {
      if (this.failure === undefined) this.#posts.push(text);
      return await Promise.resolve(this.failure);
    };
    const findings = async (): Promise<readonly Finding[]> => await Promise.resolve(this.#found);
    const print = (line: string): void => void this.printed.push(line);
    const options = { dataDir: this.dataDir, url, title: 'naru', clock: { sleep }, post, findings, print };
    this.#running = followFindings(options, this.#stop.signal);
    await this.#asleep.promise;
    return this.#posts.splice(0);
  }

  /** @returns the messages that these checks have posted */
  async check(found: readonly Finding[], times = 1): Promise<readonly string[]> {
    this.#found = found;
    for (let i = 0; i < times; i++) {
      const wake = await this.#asleep.promise;
      this.#asleep = Promise.withResolvers();
      wake();
      await this.#asleep.promise;
    }
    return this.#posts.splice(0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    if (this.#running !== undefined) (await this.#asleep.promise)();
    await this.#running;
  }
}

await t.test('a problem is posted once when it appears and once when it ends, although its text changes', async (t) => {
  await using notifier = await Harness.start();
  t.strictSame(await notifier.check([...faults('the store has no leader'), ...notes('fine')]), []);
  t.strictSame(await notifier.check(notes('fine'), 20), [], 'one check alone is no problem');
  t.strictSame(await notifier.check(faults('a backup failed 45s ago: EIO'), 2), [
    'naru\nfault: a backup failed 45s ago: EIO',
  ]);
  t.strictSame(await notifier.check(faults('a backup failed 3m ago: ENOSPC'), 20), []);
  t.strictSame(await notifier.check([], 20), ['naru\nresolved: a backup failed 45s ago: EIO']);
});

await t.test('a crash loop that comes and goes is posted once', async (t) => {
  await using notifier = await Harness.start();
  const failing = warnings('warning: Pod a/b is failing: Error');
  t.strictSame(await notifier.check(failing, 2), ['naru\nwarning: Pod a/b is failing: Error']);
  for (let i = 0; i < 3; i++) t.strictSame([await notifier.check([], 9), await notifier.check(failing, 2)], [[], []]);
});

await t.test('a problem does not end while it cannot be checked, or because it has become worse', async (t) => {
  await using notifier = await Harness.start();
  await notifier.check([{ level: 'warning', text: 'nearly full', id: 'disk' }], 2);
  t.strictSame(await notifier.check([{ level: 'fault', text: 'full', id: 'disk' }], 20), ['naru\nfault: full']);
  const blind: Finding = { level: 'fault', text: 'no leader', hidesOthers: true };
  t.strictSame(await notifier.check([blind], 20), ['naru\nfault: no leader']);
  t.strictSame(await notifier.check([], 20), [
    'naru\nresolved: full\nresolved: no leader',
    'naru\nresolved: nearly full',
  ]);
});

await t.test('many problems make a few short messages, and those that status leaves out do not end', async (t) => {
  await using notifier = await Harness.start();
  const nodes = Array.from({ length: 1000 }, (_, i) => `node-${i} is NotReady: ${'é'.repeat(600)}`);
  const posts = await notifier.check(abridge(faults(...nodes), 'nodes'), 2);
  t.match(posts.at(-1), /\nand 990 more new problems$/u);
  t.ok(posts.length <= 10 && posts.every((each) => Buffer.byteLength(each) <= MESSAGE_BYTES_MAX));
  t.strictSame(await notifier.check(abridge(faults(...nodes.toReversed()), 'nodes'), 20), []);
});

await t.test('a restart repeats nothing, and a new receiver gets the current problems', async (t) => {
  await using notifier = await Harness.start();
  await notifier.check(faults('a', 'b'), 2);
  t.strictSame(await notifier.restart(), []);
  t.strictSame(await notifier.check(faults('a'), 20), ['naru\nresolved: b']);
  t.strictSame(await notifier.restart(`${URL}2`), ['naru\nFaults and warnings will be posted here.']);
  t.strictSame(await notifier.check(faults('a'), 2), ['naru\nfault: a']);
  t.equal((await stat(join(notifier.dataDir, 'notifications.json'))).mode & 0o777, 0o600);
});

await t.test(
  'a receiver that is down is reported, and later gets what it has missed, also after a restart',
  async (t) => {
    await using notifier = await Harness.start();
    notifier.failure = 'status 503';
    await notifier.check(faults('a'), 2);
    await notifier.check([], 20);
    const warning = 'warning: cannot post to the URL of --notify (status 503); naru retries every minute';
    t.strictSame(notifier.printed, [warning]);
    t.match(await describeNotifier(notifier.dataDir, URL), [{ level: 'warning', text: warning }]);
    t.strictSame(await describeNotifier(notifier.dataDir, undefined), []);
    notifier.failure = undefined;
    t.strictSame(await notifier.restart(), ['naru\nfault: a\nresolved: a']);
    t.strictSame(await describeNotifier(notifier.dataDir, URL), []);
  },
);

await t.test('the backlog of a receiver that is down is bounded', async (t) => {
  await using notifier = await Harness.start();
  notifier.failure = 'ECONNREFUSED';
  for (let i = 0; i < 30; i++) await notifier.check(faults(...Array.from({ length: 10 }, (_, n) => `p-${i}-${n}`)), 2);
  notifier.failure = undefined;
  const items = (await notifier.restart()).flatMap((each) => each.split('\n').slice(1));
  t.equal(items.length, 200);
  t.ok(items.includes('fault: p-29-9'));
});

await t.test('a problem is posted once although the state cannot be saved', async (t) => {
  await using notifier = await Harness.start();
  await rm(notifier.dataDir, { recursive: true });
  t.strictSame(await notifier.check(faults('full'), 20), ['naru\nfault: full']);
});

await t.test('each kind of receiver gets its own format, and a failure does not quote the URL', async (t) => {
  const requests: unknown[] = [];
  await using server = createServer((request, response) => {
    void readAll(request).then((body) => {
      const { 'content-type': type, authorization } = request.headers;
      requests.push([type, body, authorization].filter(Boolean));
      return response.writeHead(request.url === '/gone' ? 404 : 204).end(request.url);
    });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const post = async (url: string) => await postMessage(url, 'hi', new AbortController().signal);
  for (const rest of [`u:p%40@${host}/topic?priority=4`, `${host}/hooks/key`, `${host}/api/webhooks/12/t-k?wait=true`])
    t.equal(await post(`http://${rest}`), undefined);
  t.strictSame(requests, [
    ['text/plain; charset=utf-8', 'hi', `Basic ${btoa('u:p@')}`],
    ['application/json', '{"text":"hi"}'],
    ['application/json', '{"content":"hi","allowed_mentions":{"parse":[]}}'],
  ]);
  t.equal(await post(`http://${host}/gone`), 'status 404');
  t.equal(await post('s3cret'), 'ERR_INVALID_URL');
});

await t.test('the URL may be in a file, and stays out of messages and of the command of a container', async (t) => {
  await writeFile(join(scratch, 'url'), `${URL}\n`);
  t.equal(await readNotifyUrl('url', scratch), URL);
  await t.rejects(readNotifyUrl('ntfy.example/s3cret', scratch), /^--notify: must be an http.* contains one$/u);
  t.strictSame(optionChanges({}, { notifyUrl: URL }), ['--notify: (not set) -> (hidden)']);
  t.strictSame(optionChanges({ notifyUrl: `${URL}2` }, { notifyUrl: URL }), ['--notify: (hidden) -> (hidden)']);
  const { flags, archive } = await collectHostFiles([{ name: 'notify', value: URL }], scratch);
  t.notMatch(JSON.stringify(flags), /s3cret/u);
  t.ok(archive?.includes(URL));
});

await t.test('a slow check is repeated less often than a quick one', async (t) => {
  const clock = new VirtualClock();
  const throttle = newThrottle(clock);
  const runs: string[] = [];
  for (let minute = 0; minute < 3; minute++) {
    for (const [name, ms] of Object.entries({ quick: 50, slow: 1000 }))
      await throttle(name, async () => {
        runs.push(name);
        await clock.advance(ms);
        return [];
      });
    await clock.advance(60_000);
  }
  t.strictSame(runs, ['quick', 'slow', 'quick', 'quick']);
});
