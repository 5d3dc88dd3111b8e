/**
 * Pauses pods so that they resume whatever happens to the kubelet. Before each step, the command that undoes it is appended to a
 * script. A shell in a session of its own runs that script when the time is up or the kubelet's pipe closes. If the shell is killed
 * too, the next kubelet runs it.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { shellWord } from '@naru/component';
import { until } from '@naru/component/poll';
import { runProgram } from '@naru/node';
import { otherProcesses, sendSignal } from '@naru/node/processes';

const GUARD = 'trap "" HUP INT TERM; timeout -s KILL "$1" cat; status=$?; sh "$2"; rm -f "$2"; exit $status';
/** A process that waits for a disk is not frozen until that returns. */
const FREEZE_TIMEOUT_MS = 2000;
const FREEZE_POLL_MS = 5;

/** The files of the cgroup freezer, in cgroup v2 and v1. */
const freezers = [
  { tree: '', control: 'cgroup.freeze', frozen: '1', thawed: '0', state: 'cgroup.events', done: 'frozen 1' },
  {
    tree: 'freezer',
    control: 'freezer.state',
    frozen: 'FROZEN',
    thawed: 'THAWED',
    state: 'freezer.state',
    done: 'FROZEN',
  },
] as const;

export interface PodProcesses {
  /** '' if the pod has none. */
  readonly cgroup: string;
  /** The first process of each container. */
  readonly pids: () => Promise<readonly number[]>;
}

type Undo = (command: string) => void;

/** Stops the processes with their sessions and descendants, until a search finds no new one. */
function stopProcesses(roots: readonly number[], undo: Undo): void {
  const stopped = new Set<number>();
  for (let found = roots; found.length > 0;) {
    undo(`kill -CONT ${found.join(' ')}`);
    for (const pid of found) sendSignal(pid, 'SIGSTOP');
    for (const pid of found) stopped.add(pid);
    found = otherProcesses()
      .filter(({ pid, parent, session }) => !stopped.has(pid) && (stopped.has(parent) || stopped.has(session)))
      .map(({ pid }) => pid);
  }
}

/** Uses the freezer, as `docker pause` does, since processes cannot notice it. Without cgroups, there is only SIGSTOP. */
async function pausePod({ cgroup, pids }: PodProcesses, undo: Undo): Promise<void> {
  const fileOf = (tree: string, name: string): string => join('/sys/fs/cgroup', tree, cgroup, name);
  const freezer = freezers.find(({ tree, control }) => cgroup !== '' && existsSync(fileOf(tree, control)));
  if (freezer === undefined) return stopProcesses(await pids(), undo);
  const { tree, control, frozen, thawed, state, done } = freezer;
  undo(`echo ${thawed} > ${shellWord(fileOf(tree, control))}`);
  const freeze = (): boolean => {
    // In cgroup v1, each write tries again.
    writeFileSync(fileOf(tree, control), frozen);
    return readFileSync(fileOf(tree, state), 'utf8').includes(done);
  };
  if (!(await until(freeze, FREEZE_TIMEOUT_MS, { intervalMs: FREEZE_POLL_MS })))
    throw new Error('its processes did not stop');
}

/** Runs the commands of a pause's script. Those for pods that are gone fail. */
export async function resumeProcesses(script: string, commands = readFileSync(script, 'utf8')): Promise<void> {
  await runProgram('/bin/sh', [], { input: `${commands}true\n` });
  rmSync(script, { force: true });
}

export interface Pause {
  /** Resolves once the pods are paused. If it rejects, they are being resumed. */
  readonly started: Promise<void>;
  /** Resolves once they run again, with whether the time was up. */
  readonly ended: Promise<boolean>;
  readonly end: () => void;
}

export function pauseProcesses(pods: readonly PodProcesses[], script: string, limitMs: number): Pause {
  let commands = '';
  writeFileSync(script, '');
  // Its command line does not mention naru, so that `pkill -f naru` spares it.
  const guard = spawn('/bin/sh', ['-c', GUARD, 'resume', String(limitMs / 1000), `./${basename(script)}`], {
    cwd: dirname(script),
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  const undo: Undo = (command) => {
    appendFileSync(script, `${command}\n`);
    commands += `${command}\n`;
  };
  const end = (): void => void guard.stdin.destroy();
  const started = (async () => {
    await once(guard, 'spawn');
    for (const pod of pods) await pausePod(pod, undo);
  })();
  const ended = Promise.allSettled([once(guard, 'exit'), started.catch(end)]).then(async () => {
    // The guard may have been killed, or have ended before the last pod was paused.
    await resumeProcesses(script, commands);
    return guard.exitCode !== 0;
  });
  return { started, ended, end };
}
