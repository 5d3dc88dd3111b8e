/** Support for processes that share listening ports through SO_REUSEPORT: API servers, and a process and its replacement. */
import { readFile, readlink, writeFile } from 'node:fs/promises';
import { listeningSockets, socketInodesOf } from '@naru/node';
import type { ProcessSpec } from '../spec/process-spec.ts';
import type { ManagedProcess } from './managed-process.ts';

/** Per process on the port. The chance that no check reaches a given process is below e^-12. */
const CHECKS_PER_PROCESS = 12;
const MIGRATE_REQUESTS = '/proc/sys/net/ipv4/tcp_migrate_req';

/**
 * The extra arguments of a process that is about to start. An API server must not take connections from a running one, which may be its
 * own predecessor, before it is ready. Without a running one it listens at once, so that its clients wait instead of backing off.
 */
export function sharedPortArgs({ role }: ProcessSpec, all: Iterable<ManagedProcess>): readonly string[] {
  const isServed = [...all].some(({ spec, state }) => spec.role === role && state === 'running');
  return role === 'apiserver' && isServed ? ['--listen-when-ready'] : [];
}

/** Also true for a process that may not be inspected, such as one with file capabilities. */
async function mayOwnAny(pid: number, inodes: readonly string[]): Promise<boolean> {
  if ((await readlink(`/proc/${pid}/exe`).catch(() => undefined)) === undefined) return true;
  const own = await socketInodesOf(pid);
  return inodes.some((each) => own.has(each));
}

/**
 * Returns a readiness check for a process that is about to start. The kernel picks the process that answers on a shared port, so
 * the check requires a new listening socket, and a series of successes on separate connections.
 */
export async function sharedPortCheck(
  spec: Pick<ProcessSpec, 'healthUrl'>,
  { sharers, pid, passes }: { readonly sharers: number; readonly pid: number; readonly passes: () => Promise<boolean> },
): Promise<(newPid: number) => Promise<boolean>> {
  const port = Number(new URL(spec.healthUrl).port);
  const socketsOf = async (of: number): Promise<readonly string[]> =>
    (await listeningSockets(of, 'tcp')).filter((each) => each.port === port).map(({ inode }) => inode);
  const before = new Set(await socketsOf(pid));
  return async (newPid) => {
    const added = (await socketsOf(newPid)).filter((each) => !before.has(each));
    // The kernel's table is not read atomically, so `before` can lack the socket of the old process.
    if (added.length === 0 || !(await mayOwnAny(newPid, added))) return false;
    for (let i = 0; i < CHECKS_PER_PROCESS * sharers; i++) if (!(await passes())) return false;
    return true;
  };
}

/**
 * Until the result is disposed, the kernel moves the connections that a closing listener has not accepted to another listener on
 * its port, instead of resetting them. Has no effect without root, or before Linux 5.14.
 */
export async function migrateConnections(): Promise<AsyncDisposable | undefined> {
  try {
    if ((await readFile(MIGRATE_REQUESTS, 'utf8')).trim() !== '0') return undefined;
    await writeFile(MIGRATE_REQUESTS, '1');
    return { [Symbol.asyncDispose]: async () => await writeFile(MIGRATE_REQUESTS, '0') };
  } catch {
    return undefined;
  }
}
