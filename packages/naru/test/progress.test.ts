// What a slow start prints.
import t from '@naru/testkit/tap';
import { faults, warnings, type Finding } from '../src/health/finding.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { defaultOptions } from '../src/spec/options.ts';
import type { ProcessStatus } from '../src/supervisor/processes/managed-process.ts';
import { showProgress } from '../src/supervisor/progress.ts';

const processes = describeCluster({ ...defaultOptions, dataDir: '/data', kv: 1 }).processes.slice(0, 1);
const noLeader = warnings('kv-1 is not ready (health check failed: RAFT NO LEADER)');

/** The output of a start whose only process is in this state for so long. */
async function outputOf(seconds: number, state: Partial<ProcessStatus>, causes: readonly Finding[]): Promise<string> {
  const lines: string[] = [];
  let polls = 0;
  const status = async () => {
    const ready = ++polls > 1;
    const own = { name: 'kv-1', role: 'kv', restarts: 0, state: 'running', ...(!ready && state) } as ProcessStatus;
    return { ready, processes: [own] };
  };
  await showProgress(
    { status, causes: async () => causes },
    { processes, timeoutMs: 0 },
    { print: (line) => void lines.push(line), signal: new AbortController().signal },
    { monotonic: () => Math.min(polls, 1) * seconds * 1000 },
  );
  return lines.join('\n');
}

await t.test('a slow but healthy start shows no error', async (t) => {
  t.equal(await outputOf(8, { state: 'starting' }, noLeader), '  waiting for kv-1 (8.0 s)\n  store ready (8.0 s)');
});

await t.test('the cause is shown for an exit, a fault of the host, or a long wait', async (t) => {
  t.match(await outputOf(8, { state: 'exited', exit: 'exit status 1' }, warnings('kv-1 exited')), /kv-1 exited/u);
  t.match(await outputOf(8, { state: 'starting' }, [...faults('the disk is full'), ...noLeader]), /disk is full/u);
  t.match(await outputOf(40, { state: 'starting' }, noLeader), /RAFT NO LEADER/u);
});
