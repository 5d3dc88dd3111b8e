import { appendFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { readLog, type LogOptions } from '../../src/log/log-reader.ts';

const entry = (text: string, second: number): string => `2026-01-01T00:00:0${second}.000000000Z stdout F ${text}\n`;

await t.test('a log is read with tailLines, sinceTime, limitBytes and timestamps', async (t) => {
  const logPath = join(t.testdir(), '0.log');
  const read = async (options: Partial<LogOptions>): Promise<string> => {
    const chunks: Buffer[] = [];
    const all = {
      follow: false,
      timestamps: false,
      isRunning: async () => false,
      signal: new AbortController().signal,
    };
    for await (const chunk of readLog(logPath, { ...all, ...options })) chunks.push(chunk);
    return Buffer.concat(chunks).toString();
  };
  writeFileSync(
    logPath,
    `${entry('a', 1)}${entry('b', 2)}2026-01-01T00:00:03.000000000Z stdout P c\n${entry('d', 4)}broken\n`,
  );
  t.equal(await read({}), 'a\nb\ncd\n');
  t.equal(await read({ tailLines: 0 }), '');
  t.equal(await read({ sinceMs: Date.UTC(2026, 0, 1, 0, 0, 2) }), 'b\ncd\n');
  t.equal(await read({ limitBytes: 3 }), 'a\nb');
  t.equal(await read({ timestamps: true, limitBytes: 33 }), '2026-01-01T00:00:01.000000000Z a\n');

  writeFileSync(logPath, `${entry('a', 1)}${entry('b', 2)}`);
  const onOpen = (): void => appendFileSync(logPath, entry('later', 3));
  t.equal(await read({ tailLines: 1, onOpen }), 'b\n', 'a line written during the request does not lengthen the tail');
  writeFileSync(logPath, `${entry('a', 1)}${entry('b', 2)}${entry('c', 3).slice(0, 10)}`);
  t.equal(await read({ tailLines: 1 }), 'b\n', 'a half-written line does not count');
});

await t.test('following a log continues across its rotation', slow, async (t) => {
  const logPath = join(t.testdir(), '0.log');
  writeFileSync(logPath, entry('a', 1));

  let running = true;
  const followed: string[] = [];
  const follow = { follow: true, timestamps: false, tailLines: 0, signal: new AbortController().signal };
  const writing = [
    () => appendFileSync(logPath, entry('first', 5)),
    () => {
      appendFileSync(logPath, entry('last of the old file', 6));
      renameSync(logPath, `${logPath}.old`);
      writeFileSync(logPath, entry('new file', 7));
      running = false;
    },
  ];
  const isRunning = async (): Promise<boolean> => {
    const was = running;
    writing.shift()?.();
    return was;
  };
  for await (const chunk of readLog(logPath, { ...follow, isRunning })) followed.push(chunk.toString());
  t.same(followed, ['first\n', 'last of the old file\n', 'new file\n']);
});

await t.test('following a log that keeps growing does not ask the runtime after each line', async (t) => {
  const logPath = join(t.testdir(), '0.log');
  writeFileSync(logPath, entry('line', 1));
  const stop = new AbortController();
  let [lines, checks] = [0, 0];
  const isRunning = async (): Promise<boolean> => ++checks > 0;
  for await (const _ of readLog(logPath, { follow: true, timestamps: false, isRunning, signal: stop.signal }))
    if (++lines < 20) appendFileSync(logPath, entry('line', 1));
    else stop.abort();
  t.same({ lines, checks }, { lines: 20, checks: 1 });
});
