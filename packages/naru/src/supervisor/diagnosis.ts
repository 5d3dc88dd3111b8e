/** Explains why processes are not ready, beginning with those that wait for no other. Pure. */
import { shellWord } from '@naru/component';
import { memoryAdvice } from '../spec/memory-budget.ts';
import { listNames } from '../store/store-advice.ts';
import { quorumOf } from '../store/store-status.ts';
import { COMPACT } from './processes/compact-process.ts';
import { OOM_EXIT, type ProcessStatus } from './processes/managed-process.ts';

/** The diagnosis of a process that is not ready. */
export interface Symptom {
  readonly name: string;
  /** Why its health check fails, or its node is not Ready. */
  readonly check?: string | undefined;
  /** The last error in its log. */
  readonly error?: string | undefined;
  /** The names of its saved --extra-config values, if it has rejected its flags. */
  readonly settings?: readonly string[] | undefined;
}

/** The exit of a component that rejects its flags or configuration files. */
export const USAGE_EXIT = 'exit status 2';
export const OOM_PREFIX = 'memory ran out: ';
const LINES_MAX = 6;

/** Whether a process is down although nobody has asked for that. */
export const isFailingProcess = ({ state }: Pick<ProcessStatus, 'state'>): boolean =>
  ['starting', 'exited', 'waiting'].includes(state);

/** The failing process that keeps this one from becoming ready, if any. */
function blockerOf(own: ProcessStatus, all: readonly ProcessStatus[], failing: ReadonlySet<string>) {
  const blocker = (role: string, needed: (total: number) => number, node?: string): ProcessStatus | undefined => {
    const peers = all.filter((each) => each.role === role && each.node === node);
    const down = peers.filter(({ name }) => failing.has(name));
    return peers.length - down.length < needed(peers.length) ? down[0] : undefined;
  };
  if (own.role === 'kv' || own.role === 'containerd') return undefined;
  if (own.exit === USAGE_EXIT || !['starting', 'exited', 'running'].includes(own.state)) return undefined;
  if (own.role === 'apiserver') return blocker('kv', quorumOf);
  return (
    blocker('apiserver', () => 1) ?? (own.role === 'kubelet' ? blocker('containerd', () => 1, own.node) : undefined)
  );
}

function stateOf({ name, state, exit, reason = 'has no data' }: ProcessStatus, { check }: Symptom): string {
  if (state === 'waiting') return reason;
  if (state === 'paused') return `is paused; \`naru resume ${name}\` continues it`;
  if (state === 'killed' || state === 'stopped') return `was ${state}; \`naru restart ${name}\` starts it`;
  if (state === 'exited' || (state === 'starting' && exit !== undefined)) return `exited (${exit})`;
  return `is not ready (${check ?? 'not responding'})`;
}

/** Rejected flags come first: they end a start at once, while other processes are merely not ready yet. */
function rankOf(own: ProcessStatus, root: ProcessStatus): number {
  if (own.exit === USAGE_EXIT) return 0;
  return own === root ? 1 : 2;
}

/** A line about the processes that the kernel has killed for lack of memory, if there are any. */
export function describeOomKills(all: readonly ProcessStatus[], limitBytes: number): readonly string[] {
  const last = all
    .flatMap(({ oomKilledAt }) => oomKilledAt ?? [])
    .toSorted()
    .at(-1);
  if (last === undefined) return [];
  const victims = all.filter(({ oomKilledAt }) => oomKilledAt !== undefined);
  const names = new Set(victims.map(({ name, compact }) => (compact === true ? `the ${COMPACT} process` : name)));
  return [
    `${OOM_PREFIX}the kernel killed ${listNames([...names])}, most recently at ${last}. The limit is ${Math.floor(limitBytes / 2 ** 20)} MiB. ${memoryAdvice(all)}`,
  ];
}

/** One line for each failing process, root causes first, and a remedy for the first one. */
export function explain(all: readonly ProcessStatus[], symptoms: readonly Symptom[], now: Date): readonly string[] {
  const failing = new Set(symptoms.map(({ name }) => name));
  const rootOf = (own: ProcessStatus): ProcessStatus => {
    const blocker = blockerOf(own, all, failing);
    return blocker === undefined ? own : rootOf(blocker);
  };
  const problems = all
    .flatMap((own) =>
      symptoms.filter(({ name }) => name === own.name).map((found) => ({ own, found, root: rootOf(own) })),
    )
    .toSorted((a, b) => rankOf(a.own, a.root) - rankOf(b.own, b.root));
  const [first] = problems;
  if (first === undefined) return [];
  const isOutOfMemory = problems.some(({ own }) => own.exit === OOM_EXIT);
  const lines = problems.slice(0, LINES_MAX).map(({ own, found, root }) => {
    const state = root === own ? stateOf(own, found) : `waits for ${root.name}`;
    // An OOM kill leaves no trace in the logs, whose errors would point elsewhere.
    const error = isOutOfMemory ? undefined : found.error;
    return `${own.name} ${state}${error === undefined ? '' : `; its last error: ${error}`}`;
  });
  if (problems.length > LINES_MAX) lines.push(`and ${problems.length - LINES_MAX} more`);
  if (lines.some((line) => /certificate (?:is not yet valid|has expired)/u.test(line)))
    lines.push(`Check this machine's clock, which says ${now.toISOString()}.`);
  const { name, settings = [] } = first.found;
  const removals = settings.map((each) => `${each}-`).join();
  if (settings.length > 0) lines.push(`To remove its saved flags, start with --extra-config ${shellWord(removals)}`);
  // A process that waits has not started, so its log has nothing to add.
  return first.own.state === 'waiting' ? lines : [...lines, `The first cause is ${name}; see \`naru logs ${name}\`.`];
}
