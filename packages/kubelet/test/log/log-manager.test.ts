import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { silentLogger } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { LogManager, removeLogs } from '../../src/log/log-manager.ts';
import type { RuntimeService } from '../../src/runtime-service.ts';
import { containerStatus } from '../support/container-status.ts';

await t.test('removing a log removes its rotated files', (t) => {
  const logs = t.testdir();
  for (const name of ['0.log', '0.log.20260101-000000', '1.log']) writeFileSync(join(logs, name), '');
  removeLogs(join(logs, '0.log'));
  t.same(readdirSync(logs), ['1.log']);
  t.end();
});

await t.test(
  'logs are rotated at their size limit; maxFiles are kept, and all but the newest two are compressed',
  async (t) => {
    const logs = t.testdir();
    const logPath = join(logs, '0.log');
    const entry = (text: string, second: number): string => `2026-01-01T00:00:0${second}.000000000Z stdout F ${text}\n`;
    const clock = new VirtualClock();
    const reopened: string[] = [];
    const runtime = {
      listContainers: async () => [containerStatus({ logPath })],
      reopenContainerLog: async (id: string) => {
        reopened.push(id);
        writeFileSync(logPath, '');
      },
    } as unknown as RuntimeService;
    const manager = new LogManager({
      runtime,
      clock,
      logger: silentLogger(),
      signal: new AbortController().signal,
      maxBytes: 100,
      maxFiles: 3,
    });
    writeFileSync(logPath, entry('short', 0));
    await manager.rotateAll();
    t.same(readdirSync(logs), ['0.log']);
    for (let i = 0; i < 4; i++) {
      writeFileSync(logPath, entry(`line ${i} ${'x'.repeat(100)}`, i));
      await clock.advance(1000);
      await manager.rotateAll();
    }
    t.equal(reopened.length, 4);
    t.same(readdirSync(logs), ['0.log', '0.log.20260101-000003.gz', '0.log.20260101-000004']);
    t.match(gunzipSync(readFileSync(`${logPath}.20260101-000003.gz`)).toString(), / F line 2 x+\n$/u);

    // A kubelet was killed during each step of a compression.
    for (const suffix of ['.tmp', '.gz']) writeFileSync(`${logPath}.20260101-000004${suffix}`, '');
    writeFileSync(logPath, 'x'.repeat(100));
    await clock.advance(1000);
    await manager.rotateAll();
    t.same(readdirSync(logs), ['0.log', '0.log.20260101-000004.gz', '0.log.20260101-000005']);
  },
);

await t.test('a deleted log is reopened, also if its directory was deleted', async (t) => {
  const logs = t.testdir({ kept: {} });
  const paths = ['kept', 'deleted'].map((each) => join(logs, each, '0.log'));
  const runtime = {
    listContainers: async () => paths.map((logPath) => containerStatus({ id: logPath, logPath })),
    reopenContainerLog: async (id: string) => writeFileSync(id, ''),
  } as unknown as RuntimeService;
  const { signal } = new AbortController();
  await new LogManager({ runtime, clock: new VirtualClock(), logger: silentLogger(), signal }).rotateAll();
  t.same(readdirSync(logs, { recursive: true, encoding: 'utf8' }).toSorted(), [
    'deleted',
    'deleted/0.log',
    'kept',
    'kept/0.log',
  ]);
});
