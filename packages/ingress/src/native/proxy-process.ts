/** Runs nginx or HAProxy in a private directory. */
import type { ChildProcess } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { chmodSync, rmSync, writeFileSync } from 'node:fs';
import { chmod, chown, lutimes, mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { messageOf, systemClock, type Logger } from '@naru/component';
import { endGuarded, guardTemporary, removeTree, runProgram, spawnGuarded } from '@naru/node';
import { CONNECTIONS_MAX, DRAIN_TIMEOUT_MS } from '../proxy/limits.ts';
import {
  CLOSING_FILE,
  COMMAND_SOCKET,
  HOLD_SOCKET,
  RELAY_SOCKET,
  WRITE_SOCKET,
  type Dialect,
  type Settings,
} from './dialect.ts';
import { lineSplitter } from './log-lines.ts';

const LOAD_TIMEOUT_MS = 60_000;
/**
 * The milliseconds before a reload in which busy connections end with a response. They are counted in ticks, because the responses of
 * the built-in proxy need this process's event loop.
 */
const RETIREMENT_TICKS = 25;
/** The replaced configurations whose workers may still run. */
export const OLD_GENERATIONS_MAX = 32;
/** With so many, new endpoints wait until the oldest has had `OLD_WORKER_GRACE_MS`. The rest is for rules, certificates and ports. */
export const ENDPOINT_GENERATIONS_MAX = 24;
/** ingress-nginx's limit for all replaced workers. */
const OLD_WORKER_GRACE_MS = 240_000;

type Files = Readonly<Record<string, string>>;

interface Worker {
  readonly generation: number;
  readonly startedAt: number;
}

interface ProxyProcessOptions {
  readonly dialect: Dialect;
  readonly program: string;
  /** Gets the fields of each line of the access log. */
  readonly onRequest: (fields: readonly string[]) => void;
  readonly onExit: (how: string) => void;
  readonly logger: Logger;
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch {
    // It has exited.
  }
}

/** Lets `nobody` use the files whose names it knows. Undefined without root. A user namespace may lack that account. */
async function shareWithNobody(dir: string): Promise<Settings['account']> {
  if (process.getuid?.() !== 0) return undefined;
  const id = async (flags: string): Promise<string> => (await runProgram('id', [flags, 'nobody'])).stdout.trim();
  try {
    await chown(dir, 0, Number(await id('-g')));
    await chmod(dir, 0o710);
    return { user: 'nobody', group: await id('-gn') };
  } catch {
    return { user: 'root', group: 'root' };
  }
}

interface Directory {
  readonly path: string;
  readonly guard: Disposable;
  readonly account: Settings['account'];
}

async function createDirectory(): Promise<Directory> {
  await mkdir(tmpdir(), { recursive: true });
  const path = await mkdtemp(resolve(tmpdir(), 'naru-ingress-'));
  return { path, guard: guardTemporary(path), account: await shareWithNobody(path) };
}

/** Both proxies allocate their connections in advance, and need two file descriptors for each. 0 asks for as many as possible. */
export async function possibleConnections(wanted: number): Promise<number> {
  const descriptors = Number((await runProgram('/bin/sh', ['-c', 'ulimit -n'])).stdout) || Infinity;
  return Math.min(wanted || 4 * CONNECTIONS_MAX, Math.floor(0.45 * descriptors));
}

export class ProxyProcess implements AsyncDisposable {
  readonly #options: ProxyProcessOptions;
  #directory: Directory;
  readonly #events = new EventEmitter<{ started: []; reloaded: []; error: [Error] }>().on('error', () => undefined);
  /** By pid, oldest first. */
  readonly #workers = new Map<number, Worker>();
  /** The progress of the latest reload. `pendingPids` are the workers that it has yet to replace. */
  #reload = { isReported: false, pendingPids: new Set<number>() };
  #master: ChildProcess | undefined;
  #generation = 0;
  readonly #written = new Map<string, string>();
  #loaded: Files = {};
  #problems: string[] = [];

  private constructor(options: ProxyProcessOptions, directory: Directory) {
    this.#options = options;
    this.#directory = directory;
  }

  static async create(options: ProxyProcessOptions): Promise<ProxyProcess> {
    return new ProxyProcess(options, await createDirectory());
  }

  get dir(): string {
    return this.#directory.path;
  }

  get account(): Settings['account'] {
    return this.#directory.account;
  }

  /** Whether a reload for new endpoints can run without ending a recent request. */
  get hasRoomForEndpoints(): boolean {
    const { count, oldestMs } = this.#oldGenerations();
    return count < ENDPOINT_GENERATIONS_MAX || oldestMs >= OLD_WORKER_GRACE_MS;
  }

  get isRunning(): boolean {
    return this.#master !== undefined;
  }

  /** Starts the proxy, or reloads it. @throws Error if it refuses the files; it then keeps its last configuration */
  async load(files: Files, generation: number): Promise<void> {
    await this.#makeRoom();
    this.#write(files);
    await this.#retireGeneration();
    for (let i = 0; i < RETIREMENT_TICKS && this.isRunning; i++) await systemClock.sleep(1);
    this.#generation = generation;
    this.#reload = { isReported: false, pendingPids: new Set(this.#generations().at(-1)?.keys()) };
    this.#problems = [];
    const done = once(this.#events, this.isRunning ? 'reloaded' : 'started', {
      signal: AbortSignal.timeout(LOAD_TIMEOUT_MS),
    });
    if (this.#master === undefined) this.#start();
    else this.#master.kill(this.#options.dialect.reloadSignal);
    try {
      await done;
    } finally {
      await rm(join(this.dir, CLOSING_FILE), { force: true });
      await this.#answers();
    }
    // The workers that were just replaced may still read their certificates.
    const needed = { ...this.#loaded, ...files };
    for (const name of [...this.#written.keys()].filter((each) => !(each in needed))) {
      await rm(join(this.dir, name), { force: true });
      this.#written.delete(name);
    }
    this.#loaded = files;
  }

  /** False if something else has removed a file. The result is unreliable during `load`. */
  async hasItsFiles(): Promise<boolean> {
    const present = new Set(
      await readdir(this.dir).catch((error: NodeJS.ErrnoException) => {
        if (error.code === 'ENOENT') return [];
        throw error;
      }),
    );
    return [
      RELAY_SOCKET,
      ...this.#written.keys(),
      ...(this.isRunning ? [WRITE_SOCKET] : []),
      ...(this.isRunning && this.#options.dialect.runtimeApi !== undefined ? [COMMAND_SOCKET] : []),
    ].every((name) => present.has(name));
  }

  /** Stops the proxy. The next `load` starts it in a new directory, because another user may have taken the old name. */
  async reset(): Promise<void> {
    await this[Symbol.asyncDispose]();
    this.#written.clear();
    this.#directory = await createDirectory();
  }

  /** Runs the proxy's own configuration check. @returns its complaint, if any */
  async check(files: Files): Promise<string | undefined> {
    const { program, dialect } = this.#options;
    this.#write(files);
    return await runProgram(program, dialect.checkArgs, { cwd: this.dir, timeoutMs: LOAD_TIMEOUT_MS }).then(
      () => undefined,
      messageOf,
    );
  }

  /** Sends a command to the runtime API, and returns the answer. */
  async command(line: string): Promise<string> {
    const socket = connect({ path: join(this.dir, COMMAND_SOCKET), signal: AbortSignal.timeout(LOAD_TIMEOUT_MS) });
    socket.end(`${line}\n`);
    return (await text(socket)).trim();
  }

  /** Marks the files as used, because systems remove old files from the temporary directory. */
  async touch(): Promise<void> {
    const now = systemClock.now() / 1000;
    for (const name of ['', ...(await readdir(this.dir))]) await lutimes(join(this.dir, name), now, now);
  }

  /** Ends each connection with its next response for `waitMs`, and releases the ports. */
  async drain(waitMs: number): Promise<void> {
    const master = this.#master;
    if (master === undefined) return;
    await this.#retireGeneration();
    if (this.#options.dialect.runtimeApi !== undefined && this.#workers.size > 1) {
      const hold = connect(join(this.dir, HOLD_SOCKET)).on('error', () => undefined);
      hold.write('GET / HTTP/1.1\r\nhost: hold\r\n\r\n');
      await once(hold, 'data', { signal: AbortSignal.timeout(DRAIN_TIMEOUT_MS) }).catch(() => undefined);
    }
    await systemClock.sleep(waitMs);
    master.kill(this.#options.dialect.drainSignal);
  }

  /** Waits for the proxy to finish its requests, after `drain`. */
  async drained(): Promise<void> {
    const { requests } = this.#options.dialect.runtimeApi ?? {};
    const timeout = AbortSignal.timeout(DRAIN_TIMEOUT_MS);
    for (let isBusy = true; isBusy && this.isRunning && !timeout.aborted; await this.exited(100)) {
      if (requests === undefined) continue;
      const lists = [...this.#workers.keys()].map(
        async (pid) => await this.command(requests.command(pid)).catch(String),
      );
      isBusy = (await Promise.all(lists)).some((each) => requests.found.test(each));
    }
  }

  async exited(timeoutMs: number): Promise<void> {
    if (this.#master !== undefined)
      await once(this.#master, 'close', { signal: AbortSignal.timeout(timeoutMs) }).catch(() => undefined);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#master?.kill('SIGTERM');
    await this.exited(1000);
    if (this.#master !== undefined) endGuarded(this.#master);
    await this.exited(1000);
    await removeTree(this.dir);
    this.#directory.guard[Symbol.dispose]();
  }

  /**
   * nginx then ends each connection with its next response. HAProxy's replaced workers serve one more request on each, and now leave it to
   * the built-in proxy, which has the latest routes.
   */
  async #retireGeneration(): Promise<void> {
    const { bypass } = this.#options.dialect.runtimeApi ?? {};
    const retired = bypass === undefined ? writeFile(join(this.dir, CLOSING_FILE), '') : this.command(bypass);
    await retired.catch(() => undefined);
  }

  /** The running workers of each configuration, oldest first. */
  #generations(): readonly ReadonlyMap<number, Worker>[] {
    return Array.from(Map.groupBy(this.#workers, ([, each]) => each.generation).values(), (each) => new Map(each));
  }

  /** The replaced configurations whose workers still run. `oldestMs` is the time since the oldest was replaced. */
  #oldGenerations(): { readonly count: number; readonly oldestPids: readonly number[]; readonly oldestMs: number } {
    const [oldest, ...later] = this.#generations();
    const now = systemClock.monotonic();
    const oldestMs = now - (later[0]?.values().next().value?.startedAt ?? now);
    return { count: later.length, oldestPids: [...(oldest?.keys() ?? [])], oldestMs };
  }

  /** Ends the oldest generations until one more may become old. At the limit, each gets at least DRAIN_TIMEOUT_MS. */
  async #makeRoom(): Promise<void> {
    for (; ; await systemClock.sleep(50)) {
      const { count, oldestPids, oldestMs } = this.#oldGenerations();
      const isFull = count >= OLD_GENERATIONS_MAX;
      if (count < ENDPOINT_GENERATIONS_MAX || (!isFull && oldestMs < OLD_WORKER_GRACE_MS)) return;
      if (oldestMs < DRAIN_TIMEOUT_MS) continue;
      this.#options.logger.warn('too many replaced workers still have connections; ending the oldest');
      for (const pid of oldestPids) if (this.#workers.delete(pid)) signal(pid, 'SIGTERM');
    }
  }

  /** Waits until the runtime API answers. */
  async #answers(): Promise<void> {
    const { ping } = this.#options.dialect.runtimeApi ?? {};
    if (ping === undefined) return;
    const timeout = AbortSignal.timeout(LOAD_TIMEOUT_MS);
    while (this.isRunning && (await this.command(ping).catch(() => '')) === '')
      await systemClock.sleep(5, { signal: timeout });
  }

  /** Synchronous, because each file would otherwise wait for the event loop, which the built-in proxy may keep busy. */
  #write(files: Files): void {
    // nginx's workers open certificates. The name of a certificate is secret, because it is a hash of the key.
    for (const [name, content] of Object.entries(files)) {
      if (this.#written.get(name) === content) continue;
      this.#written.delete(name);
      writeFileSync(join(this.dir, name), content, { mode: 0o600 });
      if (name.endsWith('.pem')) chmodSync(join(this.dir, name), 0o644);
      this.#written.set(name, content);
    }
  }

  #start(): void {
    // A master that was killed has left it, and nginx cannot bind it again.
    rmSync(join(this.dir, WRITE_SOCKET), { force: true });
    const { program, dialect, onExit } = this.#options;
    const master = spawnGuarded([program, ...dialect.runArgs], { cwd: this.dir, ending: 'kill-group' });
    this.#master = master;
    for (const output of [master.stdout, master.stderr]) {
      const split = lineSplitter(output === master.stderr ? dialect.stderrLineStart : undefined);
      output?.setEncoding('utf8').on('data', (chunk: string) => {
        for (const line of split(chunk)) this.#onLine(line);
      });
    }
    master.on('error', ({ message }) => this.#problems.push(message));
    // Workers outlive a master that was killed.
    master.once('exit', () => endGuarded(master));
    master.once('close', (code, name) => {
      this.#master = undefined;
      this.#workers.clear();
      const how = `exited with ${name ?? `status ${code}`}`;
      this.#fail(how);
      onExit(how);
    });
  }

  #fail(what: string): void {
    this.#events.emit('error', new Error([`${this.#options.program} ${what}`, ...this.#problems].join('\n')));
  }

  #onLine(line: string): void {
    const { dialect, onRequest, logger } = this.#options;
    if (line.startsWith('request ')) return onRequest(line.split(' ').slice(1));
    const { log } = dialect;
    const isRoutine = log.routine.test(line);
    logger[isRoutine ? 'debug' : 'warn'](line);
    if (!isRoutine) this.#problems = [...this.#problems.slice(-5), line];
    const [, started] = log.workerStarted.exec(line) ?? [];
    if (started !== undefined)
      this.#workers.set(Number(started), { generation: this.#generation, startedAt: systemClock.monotonic() });
    const exited = Number(log.workerExited.exec(line)?.[1]);
    this.#workers.delete(exited);
    if (log.refused.test(line)) this.#fail('refused its configuration');
    if (log.started.test(line)) this.#events.emit('started');
    this.#followReload(log.reloaded.exec(line), exited);
  }

  /**
   * HAProxy's master reports a reload once, and each of nginx's replaced workers reports it with its pid. Until it has, a worker takes
   * requests with the old configuration, and must ask their clients to close the connection.
   */
  #followReload(report: RegExpExecArray | null, exitedPid: number): void {
    const reload = this.#reload;
    reload.pendingPids.delete(exitedPid);
    if (report !== null && [...this.#workers.values()].at(-1)?.generation === this.#generation) {
      reload.isReported = true;
      if (report[1] === undefined) reload.pendingPids.clear();
      else reload.pendingPids.delete(Number(report[1]));
    }
    if (reload.isReported && reload.pendingPids.size === 0) this.#events.emit('reloaded');
  }
}
