import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import {
  environmentOf,
  otherProcesses,
  parseProcessStat,
  readProcessFile,
  readProcessStat,
  runningProcess,
  sendSignal,
} from '../src/processes.ts';

const skip = process.platform !== 'linux' && 'needs /proc';

/** A line of /proc/PID/stat in which each field from the fourth on has its own number, except the count of threads. */
function statLine(state: string, threads: number): string {
  const fields = Array.from({ length: 49 }, (_, i) => (i + 4 === 20 ? threads : i + 4));
  return `77 (a) Z (b) ${state} ${fields.join(' ')}\n`;
}

await t.test('the fields of stat are found after a command name with spaces and parentheses', async (t) => {
  t.strictSame(parseProcessStat(statLine('S', 1)), {
    pid: 77,
    state: 'S',
    hasExited: false,
    waitStatus: 52,
    parent: 4,
    session: 6,
    startTicks: 22,
    cpuTicks: 14 + 15 + 16 + 17,
  });
  t.equal(parseProcessStat(''), undefined);
  t.equal(parseProcessStat('77 (a) S 1 77 77'), undefined, 'a truncated line');
});

await t.test('a zombie has exited only when its other threads have too', async (t) => {
  t.equal(parseProcessStat(statLine('Z', 2))?.hasExited, false);
  t.equal(parseProcessStat(statLine('Z', 1))?.hasExited, true);
  t.equal(parseProcessStat(statLine('X', 0))?.hasExited, true);
});

await t.test('a process is listed with its environment until it is a zombie', { skip }, async (t) => {
  // The shell becomes a parent that never reaps its child.
  const parent = spawn('sh', ['-c', 'sleep 600 & echo $!; exec sleep 600'], { env: { ...process.env, MARK: '/né' } });
  t.teardown(() => void parent.kill('SIGKILL'));
  const pid = Number(String(await once(parent.stdout, 'data')));
  await eventually(() => environmentOf(pid).includes('MARK=/né'));
  await eventually(() => readProcessFile(parent.pid ?? assert.fail(), 'comm') === 'sleep\n');
  const listed = (): readonly number[] => otherProcesses().map((each) => each.pid);
  t.strictSame(
    listed().filter((each) => [pid, process.pid].includes(each)),
    [pid],
  );
  t.ok(sendSignal(pid, 'SIGKILL'));
  await eventually(() => runningProcess(pid) === undefined);
  t.match(readProcessStat(pid), { hasExited: true, waitStatus: 9, parent: parent.pid });
  t.notOk(listed().includes(pid));
});
