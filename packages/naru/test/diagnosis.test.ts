// What `naru up` and `naru status` say about failures.
import { execFileSync } from 'node:child_process';
import { mkdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { describeFailure } from '../src/base/errors.ts';
import { completeCommands, pathWord } from '../src/base/shell.ts';
import { requireAddress } from '../src/host/port-conflict.ts';
import type { ProcessStatus } from '../src/supervisor/processes/managed-process.ts';
import { boundLog, lastErrorIn, LOG_BYTES_MAX, readLastError } from '../src/state/log-files.ts';
import { explain, type Symptom } from '../src/supervisor/diagnosis.ts';

const names = ['kv-1', 'kv-2', 'kv-3', 'apiserver-1', 'apiserver-2', 'ingress', 'containerd-1', 'kubelet-1'];

function explained(failing: Readonly<Record<string, Partial<ProcessStatus & Symptom>>>): readonly string[] {
  const all = names.map((name): ProcessStatus => {
    const role = name.replace(/-\d$/u, '');
    const node = ['containerd', 'kubelet'].includes(role) ? { node: 'node-1' } : {};
    return { name, role, ...node, restarts: 0, state: name in failing ? 'starting' : 'running', ...failing[name] };
  });
  const findings = Object.entries(failing).map(([name, found]) => ({ ...found, name }));
  return explain(all, findings, new Date(0));
}

const firstCause = (name: string): string => `The first cause is ${name}; see \`naru logs ${name}\`.`;
const crash = { state: 'exited', exit: 'exit status 1' } as const;

await t.test('a process that waits for another is traced to the root cause', async (t) => {
  t.strictSame(explained({}), []);
  t.strictSame(
    explained({
      'kv-1': { ...crash, error: 'EIO' },
      'kv-2': { state: 'killed' },
      'apiserver-1': {},
      'apiserver-2': {},
      ingress: { error: '503' },
    }),
    [
      'kv-1 exited (exit status 1); its last error: EIO',
      'kv-2 was killed; `naru restart kv-2` starts it',
      'apiserver-1 waits for kv-1',
      'apiserver-2 waits for kv-1',
      'ingress waits for kv-1; its last error: 503',
      firstCause('kv-1'),
    ],
  );
  t.strictSame(
    explained({ 'kv-3': { state: 'waiting' }, 'apiserver-1': crash, ingress: { check: 'not listening' } }),
    ['kv-3 has no data', 'apiserver-1 exited (exit status 1)', 'ingress is not ready (not listening)'],
    'a minority of the members, or one of two API servers, blocks nothing',
  );
  t.strictSame(explained({ 'containerd-1': crash, 'kubelet-1': {} }), [
    'containerd-1 exited (exit status 1)',
    'kubelet-1 waits for containerd-1',
    firstCause('containerd-1'),
  ]);
});

await t.test('a rejected flag and a certificate outside its validity get their remedies', async (t) => {
  t.strictSame(
    explained({ ingress: { state: 'exited', exit: 'exit status 2', settings: ['ingress.a', 'ingress.b'] } }).slice(1),
    ['To remove its saved flags, start with --extra-config ingress.a-,ingress.b-', firstCause('ingress')],
  );
  t.match(
    explained({ 'apiserver-1': {}, ingress: { state: 'exited', exit: 'exit status 2', settings: ['ingress.a'] } }),
    [/^ingress exited/u, /^apiserver-1 is not ready/u, /--extra-config ingress\.a-$/u, firstCause('ingress')],
    'also while another process is still starting',
  );
  t.equal(
    explained({ 'kv-1': { check: 'certificate is not yet valid' } })[1],
    "Check this machine's clock, which says 1970-01-01T00:00:00.000Z.",
  );
});

const logged = (level: number, fields: object): string => `${JSON.stringify({ level, ...fields })}\n`;

await t.test('the last error is found in each kind of log', async (t) => {
  const [info, warning] = [logged(30, { msg: 'started' }), logged(40, { msg: 'slow', reason: 'disk' })];
  const rows = [
    [info, undefined],
    [warning + info, 'slow: disk'],
    [`${logged(60, { msg: 'failed', err: { message: 'a\nb' } })}${warning}{"level":5`, 'failed: a b'],
    [`${info}kubelet: unknown flag: --x\n`, 'kubelet: unknown flag: --x'],
    ['Error [ERR_X]: no module\n    at file:///a.js:1:1\n  code: 1\n\nNode.js v24\n', 'Error [ERR_X]: no module'],
    ['time="t" level=error msg="bad"\ntime="t" level=info msg="a: b"\n', 'msg="bad"'],
  ] as const;
  for (const [output, error] of rows) t.equal(lastErrorIn(output), error);
  const file = join(t.testdir({ log: warning + info }), 'log');
  t.equal(await readLastError(file, 0), 'slow: disk');
  t.equal(await readLastError(file, warning.length), undefined, 'an error of an earlier run is not reported');
});

await t.test('an oversized log is emptied, also if its copy cannot be written', async (t) => {
  const file = join(t.testdir({ log: '' }), 'log');
  const grow = async (): Promise<void> => {
    await truncate(file, 2 * LOG_BYTES_MAX);
    await writeFile(file, 'end', { flag: 'a' });
    await boundLog(file);
    t.equal((await stat(file)).size, 0);
  };
  await grow();
  const copy = await readFile(`${file}.1`, 'latin1');
  t.strictSame([copy.length, copy.slice(-3)], [LOG_BYTES_MAX, 'end']);
  await rm(`${file}.1`);
  await mkdir(`${file}.1`);
  await grow();
});

await t.test('only a programming error is reported with a stack trace', async (t) => {
  const full = Object.assign(new Error('ENOSPC: write'), { code: 'ENOSPC', path: '/a' });
  t.equal(describeFailure(full), 'cannot use /a: the disk is full; free some space');
  t.equal(describeFailure(Object.assign(new Error('cleanup'), { suppressed: full })), describeFailure(full));
  t.equal(describeFailure(new Error('no leader')), 'no leader');
  t.match(describeFailure(new TypeError('x')), /^internal error: TypeError: x\n +at /u);
});

await t.test('an address that the host does not have is refused with the flag that set it', async (t) => {
  await requireAddress('listen', '127.0.0.1');
  await t.rejects(requireAddress('listen', '203.0.113.9'), {
    message: /^--listen 203.0.113.9: .* --listen '' for localhost/u,
  });
});

await t.test('a suggested command can be pasted', async (t) => {
  for (const path of ['/a/b', '/my projects', "/it's", '/$HOME/`x`/*/"\\', '/~a\nb'])
    t.equal(execFileSync('sh', ['-c', `printf %s ${pathWord(path, 'linux')}`], { encoding: 'utf8' }), path);
  t.equal(pathWord(String.raw`C:\it's here`, 'win32'), String.raw`"C:\it's here"`);
  t.equal(pathWord(String.raw`C:\it's $here`, 'win32'), String.raw`'C:\it''s $here'`);
  t.equal(
    completeCommands('`naru down`, `naru logs a`, `naru join`, `naru reset --data-dir DIR`', (each) => `x ${each} -d`),
    '`x down -d`, `x logs a -d`, `naru join`, `naru reset --data-dir DIR`',
  );
});
