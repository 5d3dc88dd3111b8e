import { buffer } from 'node:stream/consumers';
import { Readable } from 'node:stream';
import t from '@naru/testkit/tap';
import { runProgram, runProgramSync, streamProgram, tryProgramSync } from '../../src/run-program.ts';

const sh = async (script: string, options?: Parameters<typeof runProgram>[2]) =>
  await runProgram('sh', ['-c', script], options);

await t.test('a program gets its input, and its output is collected or read by line', async (t) => {
  for (const input of ['a\nb', Readable.from(['a\n', 'b'])])
    t.strictSame(await sh('cat; echo warning >&2', { input }), { stdout: 'a\nb', stderr: 'warning\n' });
  const lines: string[] = [];
  t.match(await sh('cat', { input: 'a\nb', onLine: (line) => lines.push(line) }), { stdout: '' });
  t.strictSame(lines, ['a', 'b']);
  t.match(await sh('cat'), { stdout: '' }, 'without input, stdin is at its end');
});

await t.test('a failure has the command, the exit status and stderr', async (t) => {
  const script = 'echo out; echo why >&2; exit 3';
  const failure = { message: `sh -c ${script} failed: why`, code: 3, reason: 'why' };
  await t.rejects(sh(script, { input: 'unread'.repeat(1 << 20) }), failure);
  t.throws(() => runProgramSync('sh', ['-c', script]), failure);
  t.equal(tryProgramSync('sh', ['-c', script]), '');
  await t.rejects(sh('exit 4'), /failed: exit status 4$/u);
  await t.rejects(sh('kill -9 $$'), /failed: the process was killed by SIGKILL$/u);
  await t.rejects(runProgram('/no/such/program', []), { code: 'ENOENT' });
  await t.rejects(runProgram('/dev/null/program', []), { code: 'ENOTDIR' });
});

await t.test('a program is stopped at its deadline, at the limit of its output, and on abort', async (t) => {
  await t.rejects(sh('exec sleep 1000', { timeoutMs: 10 }), /failed: it did not finish within 0.01s$/u);
  t.throws(() => runProgramSync('sleep', ['1000'], { timeoutMs: 10 }), { code: 'ETIMEDOUT' });
  await t.rejects(sh('exec head -c 300M /dev/zero'), /failed: its output is too large$/u);
  const stop = new AbortController();
  const options = { signal: stop.signal, onLine: () => stop.abort() };
  await t.rejects(sh('trap "" TERM; echo; exec sleep 1000', options), /failed: it was canceled$/u);
  await t.rejects(sh('true', options), /failed: it was canceled$/u);
});

await t.test(
  "streamProgram yields binary output, and fails with the program's stderr or at its deadline",
  async (t) => {
    const read = async (script: string, timeoutMs = 60_000): Promise<Buffer> =>
      await buffer(streamProgram('sh', ['-c', script], { timeoutMs }));
    t.strictSame([...(await read(String.raw`printf '\377\000'`))], [255, 0]);
    await t.rejects(read('echo part; echo broken >&2; exit 3'), { code: 3, message: /failed: broken$/u });
    await t.rejects(read('exec sleep 600', 50), /failed: it did not finish within 0.05s$/u);
    await t.rejects(buffer(streamProgram('no-such-program', [])), { code: 'ENOENT' });
  },
);
