/** Makes the process runtime's records safe to load after a power loss, and after the root directory was moved or copied. */
import { existsSync, readdirSync, rmSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Logger } from '@naru/component';
import { removeTree } from '@naru/node';
import { environmentOf, processIds } from '@naru/node/processes';
import { POD_LOGS_DIRECTORY } from '../../log/log-path.ts';
import { readJson, readStarted, writeJson, type ContainerRecord, type SandboxRecord } from './container-record.ts';
import { unlinkRelocated } from './mount-links.ts';
import { killLeftovers } from './proc-stat.ts';
import type { VolumeAccess } from '../../volume/access/volume-access.ts';

/** A `bootId` that matches no PID namespace: the runtime treats the record as after a reboot, and never uses its pids. */
const RELOCATED = 'relocated';

/**
 * Drops damaged records, so that their pods start again, and marks those that were written in another directory as ended.
 * @param runtimeDir `ROOT/runtime`
 * @param options.podLogsDir `--pod-logs-dir`, if set
 */
export async function repairRecords(
  runtimeDir: string,
  {
    access,
    logger,
    podLogsDir,
  }: { readonly access: VolumeAccess; readonly logger: Logger; readonly podLogsDir?: string | undefined },
): Promise<void> {
  const rootDir = dirname(runtimeDir);
  const drop = (path: string): void => {
    logger.warn({ path }, 'discarded damaged runtime record');
    rmSync(path, { force: true });
  };
  const sandboxIds = new Set<string>();
  for (const path of entriesOf(join(runtimeDir, 'sandboxes')).filter((each) => each.endsWith('.json'))) {
    const record = readSandbox(path);
    if (record === undefined) {
      drop(path);
      continue;
    }
    sandboxIds.add(record.id);
    // The log directory, ROOT/pod-logs/POD, is the only field that shows which root a sandbox was created in.
    const logs = dirname(record.config.logDirectory);
    const isInRoot = logs !== podLogsDir && basename(logs) === POD_LOGS_DIRECTORY;
    if (record.bootId !== RELOCATED && isInRoot && !isSameFile(dirname(logs), rootDir))
      writeJson(path, { ...record, bootId: RELOCATED });
  }
  for (const dir of entriesOf(join(runtimeDir, 'containers'))) {
    const path = join(dir, 'container.json');
    if (!existsSync(path)) continue;
    const record = readContainer(path);
    const recordedDir = record === undefined ? dir : dirname(record.env['NARU_ROOT'] ?? '');
    if (record === undefined || !sandboxIds.has(record.podSandboxId)) {
      killOwnProcesses(dir, recordedDir);
      // The runtime deletes a container's directory that has no record.
      drop(path);
    } else if (!isSameFile(recordedDir, dir)) {
      killOwnProcesses(dir, recordedDir);
      // ROOT/runtime/containers/ID
      const roots = { from: dirname(dirname(dirname(recordedDir))), to: rootDir };
      // The container's links point to volumes in the old root directory.
      await unlinkRelocated(access, record.config.mounts, roots);
      await removeTree(join(dir, 'root'));
      writeJson(path, relocate(record, roots));
    }
  }
}

const entriesOf = (dir: string): readonly string[] =>
  existsSync(dir) ? readdirSync(dir).map((name) => join(dir, name)) : [];

function isSameFile(a: string, b: string): boolean {
  try {
    const [first, second] = [statSync(a, { bigint: true }), statSync(b, { bigint: true })];
    return first.dev === second.dev && first.ino === second.ino;
  } catch {
    return false;
  }
}

/** Kills a container only if its shim's working directory is `dir`, which holds after a rename but not for a copy. */
function killOwnProcesses(dir: string, recordedDir: string): void {
  const shimMark = `NARU_SHIM=${recordedDir}`;
  const isOwnShim = (pid: number): boolean =>
    isSameFile(`/proc/${pid}/cwd`, dir) && environmentOf(pid).includes(shimMark);
  if (!processIds().some(isOwnShim)) return;
  killLeftovers(readStarted(dir)?.identity, `NARU_ROOT=${join(recordedDir, 'root')}`);
  killLeftovers(undefined, shimMark);
}

function relocate(
  record: ContainerRecord,
  { from, to }: { readonly from: string; readonly to: string },
): ContainerRecord {
  const move = (path: string): string => (path.startsWith(`${from}/`) ? to + path.slice(from.length) : path);
  return {
    ...record,
    config: { ...record.config, mounts: [] },
    logPath: move(record.logPath),
    cwd: move(record.cwd),
    env: { ...record.env, NARU_ROOT: move(record.env['NARU_ROOT'] ?? '') },
    bootId: RELOCATED,
  };
}

const areStrings = (...values: readonly unknown[]): boolean => values.every((each) => typeof each === 'string');
const areObjects = (...values: readonly unknown[]): boolean =>
  values.every((each) => typeof each === 'object' && each !== null);

/** Undefined if the file does not parse, or if `isValid` returns false or throws for a missing field. */
function readRecord<T>(path: string, isValid: (record: T) => boolean): T | undefined {
  try {
    const record = readJson(path) as T;
    return isValid(record) ? record : undefined;
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof TypeError) return undefined;
    throw error;
  }
}

const readSandbox = (path: string): SandboxRecord | undefined =>
  readRecord<SandboxRecord>(
    path,
    ({ id, ip, config }) =>
      id === basename(path, '.json') &&
      areStrings(ip, config.logDirectory, config.metadata.uid) &&
      areObjects(config.labels, config.annotations),
  );

const readContainer = (path: string): ContainerRecord | undefined =>
  readRecord<ContainerRecord>(
    path,
    ({ id, podSandboxId, logPath, cwd, env, config }) =>
      id === basename(dirname(path)) &&
      areStrings(podSandboxId, logPath, cwd, env['NARU_ROOT'], config.metadata.name) &&
      config.mounts.every(({ hostPath }) => areStrings(hostPath)) &&
      areObjects(config.labels, config.annotations),
  );
