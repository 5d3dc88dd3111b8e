import { spawn, type ChildProcess } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { reservePortBase } from './ports.ts';

const COMMAND_TIMEOUT_MS = 120_000;

export interface Result {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a program until it exits. @throws Error with its output if it fails, unless `allowFailure` is set */
export async function runProgram(
  program: string,
  args: readonly string[],
  options: {
    readonly input?: string;
    readonly cwd?: string;
    readonly env?: NodeJS.ProcessEnv;
    readonly allowFailure?: boolean;
    readonly timeoutMs?: number;
  } = {},
): Promise<Result> {
  const child = spawn(program, args, {
    env: options.env ?? process.env,
    cwd: options.cwd,
    stdio: 'pipe',
    timeout: options.timeoutMs ?? COMMAND_TIMEOUT_MS,
  });
  let stdout = '';
  let stderr = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
  child.stdin.on('error', () => undefined);
  child.stdin.end(options.input ?? '');
  const code = await new Promise<number>((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (status) => resolve(status ?? 1));
  });
  if (code !== 0 && options.allowFailure !== true)
    throw new Error(`${program} ${args.join(' ')}: exit status ${code}\n${stdout}${stderr}`);
  return { code, stdout, stderr };
}

type Ports = Partial<Disposable> & { readonly portBase: number };

const RUNTIME_FLAG = /^--(?:runtime|host-node|container-runtime-endpoint)\b/u;

export interface ClusterStart {
  /** The checkout whose `naru` runs the cluster; default: this one. */
  readonly root?: string;
  /** Only for a data directory that already has a port base; by default a free one is reserved. */
  readonly portBase?: number;
  /** Flags for `naru up`. */
  readonly flags?: readonly string[];
  /** Called with the data directory before the cluster starts. */
  readonly prepare?: (dataDir: string) => void;
  /** How long each command may take; default: 120 s. */
  readonly commandTimeoutMs?: number;
}

/**
 * Runs a command when this process exits for any reason, detected by EOF on a pipe. Until then the last argument is passed in the
 * environment, because tests find a cluster's processes by the data directory in their command lines.
 */
function runAtEnd(command: readonly string[]): ChildProcess {
  const child = spawn('sh', ['-c', 'read -r _; exec "$@" "$LAST"', 'sh', ...command.slice(0, -1)], {
    env: { ...process.env, LAST: command.at(-1) },
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  child.unref();
  (child.stdin as Socket).unref();
  return child;
}

/**
 * A cluster of real processes in a temporary directory. Tests control it and inject faults with the naru CLI, and use it through
 * kubectl. Disposal stops it and deletes the directory.
 */
export class ProcessCluster implements AsyncDisposable {
  readonly dataDir: string;
  readonly kubeconfig: string;
  readonly portBase: number;
  readonly #root: string;
  readonly #commandTimeoutMs: number;
  /** A process that deletes the cluster if the test is killed. */
  readonly #guardian: ChildProcess;
  readonly #ports: Ports;

  private constructor(options: ClusterStart, dataDir: string, ports: Ports) {
    this.#root = options.root ?? fileURLToPath(import.meta.resolve('../../..'));
    this.#ports = ports;
    this.#commandTimeoutMs = options.commandTimeoutMs ?? COMMAND_TIMEOUT_MS;
    this.dataDir = dataDir;
    this.portBase = ports.portBase;
    this.kubeconfig = join(dataDir, 'admin.kubeconfig');
    this.#guardian = runAtEnd(this.command('reset', '--volumes'));
  }

  /** Reserves the ports and the data directory, for a test that starts the cluster itself. */
  static async create(options: Omit<ClusterStart, 'flags' | 'prepare'> = {}): Promise<ProcessCluster> {
    const ports = options.portBase === undefined ? await reservePortBase() : { portBase: options.portBase };
    return new ProcessCluster(options, await mkdtemp(join(tmpdir(), 'naru-cluster-')), ports);
  }

  static async start(options: ClusterStart = {}): Promise<ProcessCluster> {
    const cluster = await ProcessCluster.create(options);
    try {
      options.prepare?.(cluster.dataDir);
      await cluster.up(options.flags);
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
    return cluster;
  }

  get server(): string {
    return `https://127.0.0.1:${this.portBase + 3}`;
  }

  async up(flags: readonly string[] = []): Promise<string> {
    return await this.naru('up', '--detach', `--port-base=${this.portBase}`, ...flags);
  }

  /**
   * The command line of `naru COMMAND …` for this cluster. Its last argument is the data directory.
   * A new cluster has process nodes unless the flags select others, so that a test does not change with the machine.
   */
  command(name: string, ...args: readonly string[]): readonly [string, ...string[]] {
    const bin = join(this.#root, 'packages', 'naru', 'src', 'main.ts');
    const isDecided = args.some((each) => RUNTIME_FLAG.test(each)) || existsSync(join(this.dataDir, 'cluster.json'));
    const runtime = name === 'up' && !isDecided ? ['--runtime=process'] : [];
    return [process.execPath, bin, name, ...runtime, ...args, `--data-dir=${this.dataDir}`];
  }

  /** Runs `naru COMMAND …` on this cluster; resolves with its output. */
  async naru(command: string, ...args: readonly string[]): Promise<string> {
    const [program, ...rest] = this.command(command, ...args);
    return (await runProgram(program, rest, { timeoutMs: this.#commandTimeoutMs })).stdout;
  }

  /** Like `naru`, but allows failure. Resolves with the exit status and both outputs. */
  async naruResult(command: string, ...args: readonly string[]): Promise<Result> {
    const [program, ...rest] = this.command(command, ...args);
    return await runProgram(program, rest, { timeoutMs: this.#commandTimeoutMs, allowFailure: true });
  }

  /** Runs kubectl as the cluster's admin; resolves with its output. */
  async kubectl(...args: readonly string[]): Promise<string> {
    return (await this.kubectlResult(args)).stdout;
  }

  /** Like `kubectl`, but accepts stdin and can allow failure. Resolves with the exit status and both outputs. */
  async kubectlResult(
    args: readonly string[],
    options: { readonly input?: string; readonly allowFailure?: boolean } = {},
  ): Promise<Result> {
    return await runProgram('kubectl', [`--kubeconfig=${this.kubeconfig}`, ...args], {
      ...options,
      timeoutMs: this.#commandTimeoutMs,
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#guardian.kill('SIGKILL');
    await this.naru('reset', '--volumes').catch(() => undefined);
    await rm(this.dataDir, { recursive: true, force: true });
    this.#ports[Symbol.dispose]?.();
  }
}
