import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { readServerList, ServerList, silentLogger } from '@naru/component';
import { VirtualClock } from '@naru/testkit';

const path = join(t.testdir(), 'servers');

await t.test('a list has one origin per line', async (t) => {
  t.equal(await readServerList(path), undefined);
  await writeFile(path, 'https://b:1/\r\n\n https://[::1]:2\nhttps://b:1');
  t.same(await readServerList(path), ['https://b:1', 'https://[::1]:2']);
  for (const text of ['', 'b:1', 'https://a:1,https://b:1', 'https://a:1/path', 'https://a:99999']) {
    await writeFile(path, text);
    await t.rejects(readServerList(path), { message: /servers(?: lists no server|: ".*" must be https:)/u }, text);
  }
  await rm(path);
});

await t.test('a server list reloads its file, and keeps the previous servers while the file is invalid', async (t) => {
  const clock = new VirtualClock();
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  let warnings = 0;
  const logger = Object.assign(silentLogger().child({}), { warn: () => warnings++ });
  const changes: unknown[] = [];
  const list = await ServerList.follow(path, { clock, logger, signal: stop.signal }, (each) => changes.push(each));
  await writeFile(path, 'https://a:1\n');
  await clock.advance(2000);
  t.ok(list.current !== undefined);
  await writeFile(path, 'nonsense');
  await clock.advance(2000);
  t.ok(warnings > 0);
  t.same(list.current, ['https://a:1']);
  await rm(path);
  await clock.advance(2000);
  t.ok(list.current === undefined);
  t.same(changes, [['https://a:1'], undefined]);
});
