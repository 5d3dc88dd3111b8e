/** Prints the progress of a start, and the causes if it fails. */
import { systemClock, type Clock } from '@naru/component';
import { pause } from '@naru/component/poll';
import { shortList, withCommands, type CommandContext } from '../base/terminal.ts';
import { faults, warnings, type Finding } from '../health/finding.ts';
import type { ProcessSpec, Role } from '../spec/process-spec.ts';
import { describeFullDisk } from '../state/disk-space.ts';
import { quorumOf } from '../store/store-status.ts';
import { ControlClient } from './control/control-client.ts';
import { USAGE_EXIT } from './diagnosis.ts';
import type { Patience } from './services/machine-services.ts';
import type { ClusterStatus } from './supervisor.ts';

export interface Supervised extends Patience {
  readonly processes: readonly ProcessSpec[];
  /** How long to wait for all processes to become ready; 0 for no limit. */
  readonly timeoutMs: number;
}

export type Progress = Pick<ClusterStatus, 'ready' | 'processes'>;

interface ProgressSource<T extends Progress> {
  readonly status: () => Promise<T>;
  /** Why the machine is not ready. */
  readonly causes: () => Promise<readonly Finding[]>;
}

const PROGRESS_POLL_MS = 100;

/** After this long without output, the processes that are not ready yet are listed. */
const REPORT_PENDING_AFTER_MS = 5_000;

/** Health checks fail during any start. Unless a process has failed, they are reported only after this long. */
const REPORT_CHECKS_AFTER_MS = 30_000;

/** A component that has rejected its configuration this often will not start. */
const REJECTIONS_MAX = 2;

/** The startup phase of each role, in dependency order. */
const phaseOf = {
  kv: 'store',
  apiserver: 'API',
  'controller-manager': 'controllers and scheduler',
  scheduler: 'controllers and scheduler',
  'cluster-dns': 'network services',
  ingress: 'network services',
  'metrics-server': 'metrics',
  containerd: 'nodes',
  kubelet: 'nodes',
  'kube-proxy': 'nodes',
} as const satisfies Record<Role, string>;

/** What is wrong with the host, and why the supervisor's processes are not ready. Their states show that they are not. */
export async function describeCauses(context: CommandContext): Promise<readonly Finding[]> {
  const client = new ControlClient(context.dataDir);
  const [ofHost, diagnosis] = await Promise.all([client.hostFaults(), client.diagnose()]);
  const found = [...faults(...ofHost), ...warnings(...diagnosis)];
  return found.map(({ level, text }) => ({ level, text: withCommands(text, context) }));
}

/** Follows a start with the causes that its supervisor reports. */
export const supervisorProgress = (status: () => Promise<ClusterStatus>, context: CommandContext) => ({
  status,
  async causes() {
    const full = await describeFullDisk(context.dataDir);
    return [...(full === undefined ? [] : faults(full)), ...(await describeCauses(context))];
  },
});

/**
 * Prints each completed startup phase, and the pending processes and the causes if a phase is slow.
 * @returns the status of the ready cluster, with the seconds that these lines have counted; undefined after the timeout
 */
export async function showProgress<T extends Progress>(
  { status, causes }: ProgressSource<T>,
  { processes, timeoutMs, noQuorumAdvice, keepsWaiting }: Supervised,
  { print, signal }: Pick<CommandContext, 'print' | 'signal'>,
  clock: Pick<Clock, 'monotonic'> = systemClock,
): Promise<(T & { readonly readySeconds: number }) | undefined> {
  let lastCause: string | undefined;
  const isRejected = ({ role, exit, restarts, state }: ClusterStatus['processes'][number]): boolean =>
    role !== 'kv' && state === 'exited' && exit === USAGE_EXIT && restarts >= REJECTIONS_MAX;
  const started = clock.monotonic();
  let elapsed = 0;
  const seconds = (): string => `${elapsed.toFixed(1)} s`;
  const waiting = [...new Set(Object.values(phaseOf))]
    .map((what) => ({ what, all: processes.filter(({ role }) => phaseOf[role] === what) }))
    .filter(({ all }) => all.length > 0);
  let [saidAt, phaseStarted] = [started, started];
  const say = (line: string): void => {
    print(line);
    saidAt = clock.monotonic();
  };
  while (clock.monotonic() - started < (timeoutMs || Infinity) && !signal.aborted) {
    const now = await status();
    elapsed = (clock.monotonic() - started) / 1000;
    const running = new Set(now.processes.filter(({ state }) => state === 'running').map(({ name }) => name));
    // The list is empty until a detached supervisor answers.
    const isRemoved = (name: string): boolean =>
      now.processes.length > 0 && !now.processes.some((each) => each.name === name);
    for (let next = waiting[0]; next !== undefined; next = waiting[0]) {
      const all = next.all.filter(({ name }) => !isRemoved(name));
      const missing = all.filter(({ name }) => !running.has(name)).map(({ name }) => name);
      const isLast = waiting.length === 1;
      const up = all.length - missing.length;
      // The remaining members usually follow shortly, so a bare quorum is reported only once the whole cluster is ready.
      const isDegraded = next.what === phaseOf.kv && up >= quorumOf(all.length) && now.ready;
      if ((missing.length === 0 || isDegraded) && (!isLast || now.ready)) {
        say(`  ${next.what} ready${missing.length === 0 ? '' : ` without ${shortList(missing)}`} (${seconds()})`);
        waiting.shift();
        phaseStarted = saidAt;
        continue;
      }
      if (clock.monotonic() - saidAt > REPORT_PENDING_AFTER_MS) {
        say(`  waiting for ${shortList(missing) || 'nodes to be Ready'} (${seconds()})`);
        const isAbnormal =
          clock.monotonic() - phaseStarted > REPORT_CHECKS_AFTER_MS ||
          now.processes.some(({ state, exit }) => exit !== undefined || state === 'waiting');
        const cause = (await causes()).find(({ level }) => level === 'fault' || isAbnormal)?.text;
        if (cause !== undefined && cause !== lastCause) say(cause.replaceAll(/^/gmu, '    '));
        lastCause = cause;
      }
      break;
    }
    if (now.ready) return { ...now, readySeconds: elapsed };
    if (Number.isFinite(timeoutMs || Infinity) && keepsWaiting === undefined && now.processes.some(isRejected)) break;
    await pause(PROGRESS_POLL_MS, signal);
  }
  if (signal.aborted) return undefined;
  elapsed = (clock.monotonic() - started) / 1000;
  const missing = (await status()).processes.filter(({ state }) => state !== 'running');
  print(`not ready after ${seconds()}: ${shortList(missing.map(({ name }) => name)) || 'nodes'}`);
  for (const { text } of await causes()) print(text.replaceAll(/^/gmu, '  '));
  const members = processes.filter(({ role }) => role === 'kv').length;
  const failed = missing.filter(
    ({ role, state, exit }) => role === 'kv' && (state === 'waiting' || exit !== undefined),
  );
  if (noQuorumAdvice !== undefined && failed.length > 0 && members - failed.length < quorumOf(members))
    print(noQuorumAdvice);
  return undefined;
}
