/** The Linux namespaces of a stand-in. A small process holds them, and opens sockets in them for this thread. */
import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { isIPv6, type Server, type Socket } from 'node:net';
import { delimiter, join } from 'node:path';
import type { HostPort } from '@naru/component';
import { findProgram, runProgram, withSystemPath, type ProgramError } from '@naru/node';
import { buildRootTree, type RootTreeOptions } from './root-tree.ts';

/** It ends when its channel closes, which also happens when the test is killed. */
const HOLDER = `
const net = require('node:net');
process.on('disconnect', () => process.exit()).on('message', ({ id, type, address }) => {
  const handle = type === 'listen' ? net.createServer().listen(address) : net.connect(address).pause();
  handle.on('error', ({ message }) => process.send({ id, error: message }));
  if (type === 'listen') handle.on('listening', () => process.send({ id }, handle, () => handle.close()));
  else handle.on('connect', () => process.send({ id }, handle));
});
process.send({ id: 0 });`;

/** Arguments: ip and the holder's command. */
const LOOPBACK_SCRIPT = '"$1" link set lo up && shift && exec "$@"';
/** Arguments: mount, the two fstab files, the hostname and the command. A host without the program keeps its own name. */
const ENTER_SCRIPT =
  '"$1" -n -c -a -T "$2" 2>/dev/null; "$1" -n -c -a -T "$3" || exit; hostname "$4" 2>/dev/null; shift 4; exec "$@"';

/** Only absolute directories, because the programs run in another working directory. */
function systemPath(): string {
  const directories = [...(withSystemPath(process.env)['PATH'] ?? '').split(delimiter), '/usr/bin', '/bin'];
  return directories.filter((each) => each.startsWith('/')).join(delimiter);
}

function programOf(name: string): string {
  const path = findProgram(name, systemPath());
  if (path === undefined) throw new Error(`the program ${name} is not installed`);
  return path;
}

/** @throws Error with the command's error output */
async function run([program = '', ...args]: readonly string[]): Promise<void> {
  await runProgram(program, args).catch((cause: ProgramError) => {
    throw new Error(cause.reason, { cause });
  });
}

interface NamespacesOptions {
  /** For the root directory and its mount tables. */
  readonly directory: string;
  readonly hostNetwork: boolean;
}

export interface Entry extends Pick<RootTreeOptions, 'binds' | 'privateDirectories'> {
  readonly cwd: string;
  readonly hostname: string;
}

export class Namespaces implements AsyncDisposable {
  /** Whether they include a network namespace, which needs the program `ip`. */
  readonly hasNetwork: boolean;
  readonly #directory: string;
  readonly #hasUser: boolean;
  readonly #holder: ChildProcess;
  /** Resolves with the holder's error output. */
  readonly #ended: Promise<string>;
  readonly #replies = new Map<number, PromiseWithResolvers<unknown>>();
  #lastId = 0;

  private constructor({ directory, hostNetwork, hasUser }: NamespacesOptions & { readonly hasUser: boolean }) {
    const ip = hostNetwork ? undefined : findProgram('ip', systemPath());
    this.hasNetwork = ip !== undefined;
    this.#directory = directory;
    this.#hasUser = hasUser;
    const flags = [...(hasUser ? ['--map-root-user'] : []), ...(this.hasNetwork ? ['--net'] : []), '--uts'];
    const script = ip === undefined ? [] : ['/bin/sh', '-c', LOOPBACK_SCRIPT, 'sh', ip];
    // Detached, so that Ctrl-C reaches only the test.
    this.#holder = spawn(programOf('unshare'), [...flags, ...script, process.execPath, '-e', HOLDER], {
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      cwd: '/',
      detached: true,
    });
    let output = '';
    this.#holder.stderr?.on('data', (chunk: Buffer) => (output += chunk.toString()));
    this.#ended = once(this.#holder, 'close').then(() => output.trim(), String);
    void this.#ended.then((text) => {
      for (const { reject } of this.#replies.values()) reject(new Error(text || 'the namespaces have been closed'));
    });
    this.#holder.on('message', ({ id, error }: { id: number; error?: string }, handle) => {
      if (error === undefined) this.#replies.get(id)?.resolve(handle);
      else this.#replies.get(id)?.reject(new Error(error));
    });
  }

  /** @throws Error with the reason why this host cannot provide them */
  static async open(options: NamespacesOptions): Promise<Namespaces> {
    if (process.platform !== 'linux') throw new Error('only Linux has mount namespaces');
    const open = async ({ hasUser }: { readonly hasUser: boolean }): Promise<Namespaces> => {
      await using stack = new AsyncDisposableStack();
      const namespaces = stack.use(new Namespaces({ ...options, hasUser }));
      await namespaces.#reply(0);
      const wrapper = await namespaces.enter({
        binds: [],
        privateDirectories: [],
        cwd: '/',
        hostname: 'naru',
      });
      await run([...wrapper, '/bin/sh', '-c', ':']);
      stack.move();
      return namespaces;
    };
    // In a user namespace, root would lose its access to other users' files.
    const privileged = process.geteuid?.() === 0 ? await open({ hasUser: false }).catch(() => undefined) : undefined;
    return privileged ?? (await open({ hasUser: true }));
  }

  /** Prepares the root directory. @returns the words that run a command in it, with mounts that end with that command */
  async enter({ cwd, hostname, ...tree }: Entry): Promise<readonly string[]> {
    const root = join(this.#directory, 'root');
    const tables = Object.entries(await buildRootTree({ ...tree, root })).map(([name, text]) => {
      const path = join(this.#directory, `${name}.fstab`);
      writeFileSync(path, text);
      return path;
    });
    const unshare = programOf('unshare');
    return [
      this.#nsenter(),
      [unshare, '--mount', '/bin/sh', '-c', ENTER_SCRIPT, 'sh', programOf('mount'), ...tables, hostname],
      [unshare, `--root=${root}`, `--wd=${cwd}`, '--'],
    ].flat();
  }

  /** Adds an IP address to the network's loopback interface. */
  async addAddress(ip: string): Promise<void> {
    assert(this.hasNetwork, "the host's addresses must not change");
    // Without nodad, an IPv6 address cannot be bound at once.
    const flags = isIPv6(ip) ? ['nodad'] : [];
    await run([...this.#nsenter(), programOf('ip'), 'address', 'replace', ip, 'dev', 'lo', ...flags]);
  }

  async listen(address: HostPort): Promise<Server> {
    return (await this.#request('listen', address)) as Server;
  }

  async connect(address: HostPort): Promise<Socket> {
    return (await this.#request('connect', address)) as Socket;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#holder.kill('SIGKILL');
    await this.#ended;
  }

  #nsenter(): readonly string[] {
    const user = this.#hasUser ? ['--user', '--preserve-credentials'] : [];
    return [
      programOf('nsenter'),
      `--target=${this.#holder.pid}`,
      ...user,
      ...(this.hasNetwork ? ['--net'] : []),
      '--uts',
    ];
  }

  async #request(type: 'listen' | 'connect', address: HostPort): Promise<unknown> {
    const id = ++this.#lastId;
    this.#holder.send({ id, type, address }, (error) => error && this.#replies.get(id)?.reject(error));
    return await this.#reply(id);
  }

  async #reply(id: number): Promise<unknown> {
    const reply = Promise.withResolvers<unknown>();
    this.#replies.set(id, reply);
    return await reply.promise.finally(() => this.#replies.delete(id));
  }
}
