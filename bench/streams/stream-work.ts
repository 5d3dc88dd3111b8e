import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { stat, writeFile } from 'node:fs/promises';
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { eventually, runProgram } from '@naru/testkit';
import type { ContainerNode } from './container-node.ts';

const LARGE_BYTES = 100 * 2 ** 20;
const SMALL_BYTES = 4096;
const LOG_LINES = 200_000;
const SLOW_LOG_LINES = 1000;
/** The rest of each log line is its number, padded to LINE_BYTES. */
const LOG_TEXT = 'level=info msg="request served" method=GET path=/api/orders status=200 duration=12ms id=';
const LINE_BYTES = 100;
const POD_PORT = 8080;
const LOCAL_PORT = 8081;

/** What the work uses: the pod `shell` with both files in /tmp and a web server for them, and the pod `logger` with a long log. */
export class StreamClient {
  readonly #node: ContainerNode;
  readonly #kubectl: string;

  constructor(node: ContainerNode, kubectl: string) {
    this.#node = node;
    this.#kubectl = kubectl;
  }

  async prepare(): Promise<void> {
    const node = this.#node;
    await node.runPod('shell', `echo started; exec httpd -f -p 127.0.0.1:${POD_PORT} -h /tmp`);
    await node.runPod('logger', `${printLines(LOG_LINES)}; exec sleep 3600`);
    for (const [name, bytes] of Object.entries({ small: SMALL_BYTES, large: LARGE_BYTES })) {
      await writeFile(join(node.dir, name), randomBytes(bytes));
      await this.run('cp', name, `shell:/tmp/${name}`);
    }
    await eventually(async () => (await this.run('logs', 'logger', '--tail=1')).includes(String(LOG_LINES)));
  }

  async run(...args: readonly string[]): Promise<string> {
    return (await runProgram(this.#kubectl, this.#withFlags(args), { cwd: this.#node.dir })).stdout;
  }

  /** Starts kubectl. Disposal ends it. */
  start(...args: readonly string[]): AsyncDisposable & { readonly stdout: Readable } {
    const child = spawn(this.#kubectl, this.#withFlags(args), { stdio: ['ignore', 'pipe', 'inherit'] });
    const exited = once(child, 'exit');
    return {
      stdout: child.stdout,
      async [Symbol.asyncDispose]() {
        child.kill('SIGKILL');
        await exited;
      },
    };
  }

  async read(bytes: number, ...args: readonly string[]): Promise<void> {
    await using kubectl = this.start(...args);
    await receive(kubectl.stdout, bytes);
  }

  async copyFromPod(name: string, bytes: number): Promise<void> {
    await this.run('cp', `shell:tmp/${name}`, 'copy');
    if ((await stat(join(this.#node.dir, 'copy'))).size !== bytes) throw new Error(`${name} was not copied whole`);
  }

  /** Follows the log of `shell` while `script` writes lines to it. */
  async follow(script: string, lines: number): Promise<void> {
    await using logs = this.start('logs', '--follow', '--tail=1', 'shell');
    await once(logs.stdout, 'data');
    await Promise.all([
      receive(logs.stdout, lines * LINE_BYTES),
      this.run('exec', 'shell', '--', 'sh', '-c', `{ ${script}; } > /proc/1/fd/1`),
    ]);
  }

  /** Downloads a file through one `kubectl port-forward`, each time on a new connection. */
  async download(name: string, { bytes, times }: { readonly bytes: number; readonly times: number }): Promise<void> {
    await using forward = this.start('port-forward', '--address=127.0.0.1', 'shell', `${LOCAL_PORT}:${POD_PORT}`);
    await once(forward.stdout, 'data');
    for (let i = 0; i < times; i++) {
      const request = get(`http://127.0.0.1:${LOCAL_PORT}/${name}`, { agent: false });
      const [response] = (await once(request, 'response')) as [IncomingMessage];
      await receive(response, bytes);
    }
  }

  #withFlags(args: readonly string[]): readonly string[] {
    return [`--kubeconfig=${this.#node.kubeconfig}`, `--cache-dir=${join(this.#node.dir, 'kubectl')}`, ...args];
  }
}

/** @throws Error if the stream ends before that many bytes */
async function receive(stream: Readable, bytes: number): Promise<void> {
  let left = bytes;
  await new Promise<void>((resolve, reject) => {
    stream.on('data', ({ length }: Buffer) => (left -= length) <= 0 && resolve());
    stream.on('error', reject).once('end', () => reject(new Error(`${left} of ${bytes} bytes are missing`)));
  });
}

const lineFormat = `${LOG_TEXT}%0${LINE_BYTES - LOG_TEXT.length - 1}d\\n`;
const printLines = (count: number): string =>
  `awk 'BEGIN { for (i = 1; i <= ${count}; i++) printf "${lineFormat.replaceAll('"', '\\"')}", i }'`;

interface StreamWork {
  readonly title: string;
  /** The runs of one round, enough for the resolution of the CPU clock. */
  readonly runs: number;
  readonly run: (client: StreamClient) => Promise<unknown>;
}

/** By the measurement's name. */
export const streamWork: Readonly<Record<string, readonly StreamWork[]>> = {
  exec: [
    { title: 'kubectl exec true', runs: 10, run: async (client) => await client.run('exec', 'shell', '--', 'true') },
    {
      title: 'kubectl exec, 100 MiB of output',
      runs: 1,
      run: async (client) => await client.read(LARGE_BYTES, 'exec', 'shell', '--', 'cat', '/tmp/large'),
    },
  ],
  cp: [
    {
      title: 'kubectl cp 4 KiB to a pod',
      runs: 5,
      run: async (client) => await client.run('cp', 'small', 'shell:/tmp/copy'),
    },
    {
      title: 'kubectl cp 100 MiB to a pod',
      runs: 1,
      run: async (client) => await client.run('cp', 'large', 'shell:/tmp/copy'),
    },
    {
      title: 'kubectl cp 100 MiB from a pod',
      runs: 1,
      run: async (client) => await client.copyFromPod('large', LARGE_BYTES),
    },
  ],
  logs: [
    {
      title: 'kubectl logs, 100 lines',
      runs: 15,
      run: async (client) => await client.read(100 * LINE_BYTES, 'logs', 'logger', '--tail=100'),
    },
    {
      title: 'kubectl logs, 200,000 lines',
      runs: 1,
      run: async (client) => await client.read(LOG_LINES * LINE_BYTES, 'logs', 'logger'),
    },
    {
      title: 'kubectl logs -f, 1,000 lines 1 ms apart',
      runs: 1,
      run: async (client) =>
        await client.follow(
          `for i in $(seq ${SLOW_LOG_LINES}); do printf '${lineFormat}' $i; usleep 1000; done`,
          SLOW_LOG_LINES,
        ),
    },
    {
      title: 'kubectl logs -f, 200,000 lines at once',
      runs: 1,
      run: async (client) => await client.follow(printLines(LOG_LINES), LOG_LINES),
    },
  ],
  'port-forward': [
    {
      title: 'kubectl port-forward, 100 connections',
      runs: 1,
      run: async (client) => await client.download('small', { bytes: SMALL_BYTES, times: 100 }),
    },
    {
      title: 'kubectl port-forward, 100 MiB',
      runs: 1,
      run: async (client) => await client.download('large', { bytes: LARGE_BYTES, times: 1 }),
    },
  ],
};
