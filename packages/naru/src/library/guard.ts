// Runs `naru up` for a test, in a temporary directory and on free ports. At SIGTERM, which it also gets if the test process
// is killed, it kills the cluster's processes and deletes the directory. Its argument is the options of `startCluster()` as JSON.
import { spawn } from 'node:child_process';
import { createReadStream } from 'node:fs';
import { mkdtemp, readdir, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { formatNodeGroup, NODE_GROUP_SEPARATOR } from '@naru/api';
import { bundleOf } from '@naru/bundler';
import { messageOf } from '@naru/component/message-of';
import { pause } from '@naru/component/poll';
import { describeExit, removeTree, unmountTree } from '@naru/node';
import type { WorkerOptions } from '@naru/testing/worker';
import { commandFile, isSource, root } from '../base/installation.ts';
import { killLeftovers } from '../host/processes/process-table.ts';
import { files } from '../spec/data-dir-layout.ts';
import { configurable } from '../spec/process-spec.ts';
import { reservePortBase } from './port-base.ts';

/** A line on stdout. */
export type GuardMessage = { readonly dataDir: string } | { readonly error: string };

/** How much of the supervisor's output is kept for an error message. */
const OUTPUT_CHARACTERS_MAX = 4000;
const LOG_POLL_MS = 200;

const report = (message: GuardMessage): boolean => process.stdout.write(`${JSON.stringify(message)}\n`);

function extraConfigOf({ controllers, log = 'silent' }: WorkerOptions): string[] {
  // An empty value cannot be passed, and a name that is only disabled enables nothing.
  const selection = controllers?.length === 0 ? ['-namespace-controller'] : (controllers ?? []);
  return [
    ...selection.map((name) => `controller-manager.controllers=${name}`),
    ...(log === 'silent' ? [] : configurable.map((role) => `${role}.log-level=${log}`)),
  ].map((each) => `--extra-config=${each}`);
}

/** Copies the complete lines of each `.log` file in a directory to `output`, until disposal. */
function followLogs(directory: string, output: Writable): AsyncDisposable {
  const offsets = new Map<string, number>();
  const copy = async (): Promise<void> => {
    for (const name of await readdir(directory)) {
      if (!name.endsWith('.log')) continue;
      const path = join(directory, name);
      const copied = offsets.get(name) ?? 0;
      // A shorter file has been rotated.
      const start = (await stat(path)).size < copied ? 0 : copied;
      const bytes = await buffer(createReadStream(path, { start }));
      const length = bytes.lastIndexOf('\n') + 1;
      output.write(bytes.subarray(0, length));
      offsets.set(name, start + length);
    }
  };
  const stop = new AbortController();
  const following = (async () => {
    while (!stop.signal.aborted) {
      await pause(LOG_POLL_MS, stop.signal);
      // The supervisor may not have created the directory yet.
      await copy().catch(() => undefined);
    }
  })();
  return {
    async [Symbol.asyncDispose]() {
      stop.abort();
      await following;
    },
  };
}

/** Runs the supervisor until `ended` resolves, and then kills it. @throws Error if it exits first */
async function runSupervisor(dataDir: string, flags: readonly string[], ended: Promise<void>): Promise<void> {
  const command = isSource ? commandFile : bundleOf(root, 'naru');
  const child = spawn(process.execPath, [command, 'up', `--data-dir=${dataDir}`, '--runtime=hollow', ...flags], {
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (output = (output + text).slice(-OUTPUT_CHARACTERS_MAX)));
  const exited = describeExit(child, 'close');
  const exit = await Promise.race([exited, ended]);
  if (exit !== undefined) throw new Error(`naru up exited (${exit}):\n${output.trimEnd()}`);
  // A graceful stop takes seconds, and the data is discarded anyway. The process group includes a running `kubelet --cleanup`.
  if (child.pid !== undefined && child.exitCode === null && child.signalCode === null)
    process.kill(-child.pid, 'SIGKILL');
  await exited;
}

async function guard(options: WorkerOptions, ended: Promise<void>): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const nodeGroups = options.nodeGroups?.map(formatNodeGroup).join(NODE_GROUP_SEPARATOR) || undefined;
  const { portBase } = stack.use(
    await reservePortBase({ nodes: options.nodes, nodeGroups, ipFamily: options.ipFamily }),
  );
  const dataDir = await mkdtemp(join(tmpdir(), 'naru-cluster-'));
  stack.defer(async () => {
    await unmountTree(dataDir);
    await removeTree(dataDir);
  });
  if ((options.log ?? 'silent') !== 'silent') stack.use(followLogs(join(dataDir, files.logs), process.stderr));
  stack.defer(async () => {
    await killLeftovers(join(dataDir, files.processes));
  });
  report({ dataDir });
  await runSupervisor(
    dataDir,
    [
      `--port-base=${portBase}`,
      `--nodes=${options.nodes}`,
      ...(nodeGroups === undefined ? [] : [`--node-group=${nodeGroups}`]),
      ...(options.ipFamily === undefined ? [] : [`--ip-family=${options.ipFamily}`]),
      ...extraConfigOf(options),
    ],
    ended,
  );
}

const ended = new Promise<void>((resolve) => {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => resolve());
});
// The reader may have been killed.
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined);
await guard(JSON.parse(process.argv[2] ?? '') as WorkerOptions, ended).catch((error: unknown) => {
  report({ error: messageOf(error) });
  process.exitCode = 1;
});
