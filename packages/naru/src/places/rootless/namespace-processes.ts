/**
 * Finds the processes of a cluster that runs without root. They keep its namespaces alive after RootlessKit has exited, so they
 * are recognized by an environment variable that they inherit, not by a PID file.
 */
import { statSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { attempt } from '@naru/api/attempt';
import { environmentOf, processIds, readProcessLink, sendSignal } from '@naru/node/processes';
import { NotRunningError } from '../../base/errors.ts';
import { processStartTime } from '../../host/processes/process-table.ts';

/** The variables that mark RootlessKit's own processes, and those that run in its namespaces. */
const variables = { rootlesskit: 'NARU_ROOTLESSKIT', node: 'NARU_ROOTLESS' } as const;
const POLL_MS = 20;
const EXIT_TIMEOUT_MS = 20_000;

export interface ClusterProcess {
  readonly pid: number;
  readonly startTime: string;
  /** `node` is the supervisor, a component or a containerd shim. `container` is any other process in the user namespace. */
  readonly kind: keyof typeof variables | 'container';
}

/** Whether this process was started in the namespaces of a cluster. */
export const isInNamespaces = (env: NodeJS.ProcessEnv): boolean =>
  env[variables.node] !== undefined && process.getuid?.() === 0;

/** The environment entry of a cluster's processes. The inode identifies a renamed directory, and tells it from a copy. */
export function markerOf(dataDir: string, kind: keyof typeof variables): string {
  const { dev, ino } = statSync(dataDir, { bigint: true });
  return `${variables[kind]}=${dev}:${ino}`;
}

/** Undefined if the process has exited or is another user's. */
export const namespaceOf = (pid: number, type: string): string | undefined =>
  readProcessLink(pid, `ns/${type}`) || undefined;

function ownerOf(pid: number): number | undefined {
  return attempt(() => statSync(`/proc/${pid}`).uid);
}

/** The cluster's processes, oldest first. */
export async function findClusterProcesses(dataDir: string): Promise<readonly ClusterProcess[]> {
  const markers = (['node', 'rootlesskit'] as const).map((kind) => ({ kind, entry: markerOf(dataDir, kind) }));
  const owner = process.getuid?.() === 0 ? statSync(dataDir).uid : process.getuid?.();
  const kindOf = (pid: number): ClusterProcess['kind'] | undefined => {
    const entries = environmentOf(pid);
    const kind = markers.find(({ entry }) => entries.includes(entry))?.kind;
    return kind !== undefined && ownerOf(pid) === owner ? kind : undefined;
  };
  const all = processIds().map((pid) => ({ pid, user: namespaceOf(pid, 'user'), kind: kindOf(pid) }));
  const inner = new Set(all.filter(({ kind }) => kind === 'node').map(({ user }) => user));
  for (const each of [namespaceOf(process.pid, 'user'), undefined]) inner.delete(each);
  const found: ClusterProcess[] = [];
  for (const { pid, user, kind } of all) {
    const startTime = kind === 'rootlesskit' || inner.has(user) ? await processStartTime(pid) : undefined;
    if (startTime !== undefined) found.push({ pid, startTime, kind: kind ?? 'container' });
  }
  return found.toSorted((a, b) => Number(a.startTime) - Number(b.startTime));
}

/** The directory through which other processes see the cluster's mounts. @throws NotRunningError */
export async function clusterRoot(dataDir: string): Promise<string> {
  const inside = (await findClusterProcesses(dataDir)).find(({ kind }) => kind === 'node');
  if (inside === undefined) throw new NotRunningError(`no cluster is running in ${dataDir}`);
  return `/proc/${inside.pid}/root`;
}

/** Kills the processes and waits until they are gone. @returns an error message for each one that remains */
export async function killProcesses(processes: readonly ClusterProcess[]): Promise<readonly string[]> {
  let left = processes;
  for (let waited = 0; left.length > 0 && waited < EXIT_TIMEOUT_MS; waited += POLL_MS) {
    const startTimes = await Promise.all(left.map(async ({ pid }) => await processStartTime(pid)));
    left = left.filter(({ startTime }, i) => startTime === startTimes[i]);
    // RootlessKit exits by itself, and passes the supervisor's exit status on to `naru up`.
    for (const { pid, kind } of left)
      if (kind !== 'rootlesskit' || waited > EXIT_TIMEOUT_MS / 2) sendSignal(pid, 'SIGKILL');
    await delay(POLL_MS);
  }
  return left.map(({ pid }) => `process ${pid} did not exit after SIGKILL`);
}
