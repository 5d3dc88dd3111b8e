import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { constants } from 'node:fs';
import { open, rm, stat } from 'node:fs/promises';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connects } from './outcomes.ts';

/** A lock that is held until it is disposed of or the process exits. */
export interface DirectoryLock extends AsyncDisposable {
  /** The reason why the lock is limited to this network namespace; undefined if it works across namespaces. */
  readonly limitation?: string | undefined;
}

export class DirectoryInUseError extends Error {
  constructor(path: string, options?: ErrorOptions) {
    super(`data directory ${path} is in use by another process`, options);
  }
}

/** The paths where util-linux and BusyBox install `flock`, followed by a PATH lookup. */
const FLOCK_PROGRAMS = ['/usr/bin/flock', '/bin/flock', 'flock'];

/** Abstract sockets and named pipes vanish with their process. Elsewhere a crashed process leaves a stale socket file. */
const TRANSIENT_PREFIXES: Partial<Record<NodeJS.Platform, string>> = { linux: '\0', win32: '\\\\.\\pipe\\' };

/**
 * Locks a directory for this process, with both a socket and flock(2). Neither lock leaves a file in the directory or depends on
 * its path, so the directory can be copied. Neither works across hosts on a network file system.
 * @throws DirectoryInUseError if another process holds the lock
 */
export async function lockDirectory(
  path: string,
  flockPrograms: readonly string[] = FLOCK_PROGRAMS,
): Promise<DirectoryLock> {
  const socket = await lockBySocket(path);
  try {
    const flock = process.platform === 'linux' ? await lockByFlock(path, flockPrograms) : undefined;
    return {
      limitation: flock?.limitation,
      async [Symbol.asyncDispose]() {
        await flock?.[Symbol.asyncDispose]();
        await socket[Symbol.asyncDispose]();
      },
    };
  } catch (error) {
    await socket[Symbol.asyncDispose]();
    throw error;
  }
}

/**
 * flock(2) on the directory, which holds across namespaces and containers. Node has no binding for it, but such a lock belongs
 * to the open file description: the flock program takes it on an inherited descriptor and exits, and this process keeps it.
 */
async function lockByFlock(path: string, programs: readonly string[]): Promise<DirectoryLock> {
  const directory = await open(path, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    const outcome = await runFlock(directory.fd, programs);
    // Both util-linux and BusyBox report a contended lock as exit status 1 with no message.
    if (outcome?.code === 1 && outcome.message === '') throw new DirectoryInUseError(path);
    const failure = outcome === undefined ? 'the flock program is not installed' : `flock failed: ${outcome.message}`;
    return {
      limitation: outcome?.code === 0 ? undefined : failure,
      [Symbol.asyncDispose]: async () => await directory.close(),
    };
  } catch (error) {
    await directory.close();
    throw error;
  }
}

/** Runs the first of `programs` that exists; undefined when none does. */
async function runFlock(
  fd: number,
  programs: readonly string[],
): Promise<{ readonly code: number | null; readonly message: string } | undefined> {
  for (const program of programs) {
    const child = spawn(program, ['-n', '-x', '3'], { stdio: ['ignore', 'ignore', 'pipe', fd] });
    try {
      const [message] = await Promise.all([child.stderr === null ? '' : text(child.stderr), once(child, 'close')]);
      if (child.signalCode !== null) throw new Error(`${program} was terminated by ${child.signalCode}`);
      return { code: child.exitCode, message: message.trim() };
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  return undefined;
}

/**
 * Locks by listening on a socket named after the directory's device and inode. On Linux the name is scoped to the network
 * namespace. It is the only lock where flock is not available.
 */
async function lockBySocket(path: string): Promise<AsyncDisposable> {
  // NTFS's file IDs are too large for a number, so two directories could get the same name.
  const { dev, ino } = await stat(path, { bigint: process.platform === 'win32' });
  const name = `naru-kv-raft-${createHash('sha256').update(`${dev}:${ino}`).digest('hex').slice(0, 16)}`;
  const prefix = TRANSIENT_PREFIXES[process.platform];
  const address = prefix === undefined ? join(tmpdir(), `${name}.sock`) : prefix + name;
  // Unlike Windows, Wine lets a second process listen on a pipe.
  if (process.platform === 'win32' && (await connects(net.connect(address)))) throw new DirectoryInUseError(path);
  const server = net.createServer((socket) => socket.destroy()).on('error', () => undefined);
  try {
    await once(server.listen(address), 'listening');
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw cause;
    if (prefix !== undefined || (await connects(net.connect(address)))) throw new DirectoryInUseError(path, { cause });
    await rm(address, { force: true });
    await once(server.listen(address), 'listening');
  }
  server.unref();
  return {
    async [Symbol.asyncDispose]() {
      await new Promise<void>((done) => server.close(() => done()));
    },
  };
}
