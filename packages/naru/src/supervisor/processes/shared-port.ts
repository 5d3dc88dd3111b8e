/** Support for processes that share listening ports through SO_REUSEPORT: API servers, and a process and its replacement. */
import { readFile, writeFile } from 'node:fs/promises';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import type { ManagedProcess } from './managed-process.ts';

const MIGRATE_REQUESTS = '/proc/sys/net/ipv4/tcp_migrate_req';

/**
 * The extra arguments of a process that is about to start. An API server must not take connections from a running one, which may be its
 * own predecessor, before it is ready. Without a running one it listens at once, so that its clients wait instead of backing off.
 */
export function sharedPortArgs({ role }: ProcessSpec, all: Iterable<ManagedProcess>): readonly string[] {
  const isServed = [...all].some(({ spec, state }) => spec.role === role && state === 'running');
  return role === 'apiserver' && isServed ? ['--listen-when-ready'] : [];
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
