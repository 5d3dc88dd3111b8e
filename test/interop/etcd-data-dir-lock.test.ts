// Like etcd's, kv-raft's data directory lock holds across network namespaces, as between two containers with one volume.
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { componentMain, eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';

const scratch = mkdtempSync(join(tmpdir(), 'naru-lock-'));
const children: ChildProcess[] = [];
t.teardown(async () => {
  await Promise.all(children.map(kill));
  rmSync(scratch, { recursive: true });
});

async function kill(child: ChildProcess): Promise<void> {
  if (child.kill('SIGKILL')) await once(child, 'close');
}

/** Starts a member in network and mount namespaces of its own, and waits until it serves or has ended. */
async function start(dataDir: string): Promise<{ readonly child: ChildProcess; readonly output: string }> {
  const urls = ['listen-client-urls', 'listen-peer-urls'].map((flag) => `--${flag}=http://0.0.0.0:0`);
  const member = [process.execPath, componentMain('kv-raft'), `--data-dir=${dataDir}`, ...urls];
  const child = spawn('unshare', ['--net', '--mount', ...member], { stdio: ['ignore', 'pipe', 'pipe'] });
  children.push(child);
  let output = '';
  let isClosed = false;
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
  child.on('close', () => (isClosed = true));
  await eventually(() => isClosed || output.includes('"purpose":"client"'));
  return { child, output };
}

const dataDir = join(scratch, 'x'.repeat(200), 'data');
const first = await start(dataDir);

await t.test('a second member on the same directory serves nothing', async (t) => {
  t.equal(first.child.exitCode, null, first.output);
  const second = await start(dataDir);
  t.equal(second.child.exitCode, 1);
  t.match(second.output, /is in use by another process/u);
  t.notMatch(second.output, /listening/u);
});

await t.test('a copy of a running member’s directory starts', async (t) => {
  const copies: Readonly<Record<string, (to: string) => unknown>> = {
    cp: (to) => execFileSync('cp', ['-a', `${dataDir}/.`, to]),
    tar: (to) => execFileSync('tar', ['-xC', to], { input: execFileSync('tar', ['-cC', dataDir, '.']) }),
    'fs.cp': (to) => cpSync(dataDir, to, { recursive: true }),
  };
  for (const [name, copy] of Object.entries(copies)) {
    const to = join(scratch, name);
    mkdirSync(to);
    copy(to);
    const { child, output } = await start(to);
    t.match(output, /"purpose":"client"/u, name);
    await kill(child);
  }
});

await t.test('the kernel releases the lock of a killed member', async (t) => {
  await kill(first.child);
  t.match((await start(dataDir)).output, /"purpose":"client"/u);
});
