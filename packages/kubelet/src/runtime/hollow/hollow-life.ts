/**
 * What becomes of a hollow pod's containers. Init containers end at once and those of a Job's pods after a moment, both well; others
 * run until they are stopped. Annotations of the pod, which templates hand on, choose otherwise for all but its init containers.
 */
import { isSidecar, parseQuantity, type Container, type Pod } from '@naru/api';
import { isInitContainer } from '../../plan/pod-spec.ts';

const hollowAnnotations = {
  /** How long containers run, as a Go duration. */
  runsFor: 'hollow.naru.dev/runs-for',
  /** What they then exit with; without `runs-for` after a moment. */
  exitCode: 'hollow.naru.dev/exit-code',
  /** How long after its start a container is ready. */
  readyAfter: 'hollow.naru.dev/ready-after',
  /** What each container is said to use, now and as long as it stands there, as quantities. */
  cpu: 'hollow.naru.dev/cpu',
  memory: 'hollow.naru.dev/memory',
} as const;

export interface HollowExit {
  readonly runsMs: number;
  readonly exitCode: number;
}

const MOMENT_MS = 1000;

/** Reads a duration as the caller's parser does. */
type ParseDuration = (text: string) => number | undefined;

function durationOf(pod: Pod, name: string, parse: ParseDuration): number | undefined {
  const ms = parse(pod.metadata.annotations?.[name] ?? '');
  return ms === undefined || ms < 0 ? undefined : ms;
}

function exitCodeOf(pod: Pod): number | undefined {
  const text = pod.metadata.annotations?.[hollowAnnotations.exitCode] ?? '';
  return /^\d{1,3}$/u.test(text) && Number(text) <= 255 ? Number(text) : undefined;
}

function quantityOf(pod: Pod, name: string): number | undefined {
  const text = pod.metadata.annotations?.[name];
  if (text === undefined) return undefined;
  try {
    const amount = parseQuantity(text).toNumber();
    return amount < 0 ? undefined : amount;
  } catch {
    return undefined;
  }
}

/** What a container is said to use: next to nothing by default, but not nothing, which readers of metrics take for missing. */
export function hollowUsage(pod: Pod): { readonly cores: number; readonly bytes: number } {
  return {
    cores: quantityOf(pod, hollowAnnotations.cpu) ?? 0.001,
    bytes: quantityOf(pod, hollowAnnotations.memory) ?? 1 << 20,
  };
}

/** What is wrong with the pod's annotations; undefined: nothing. Later, wrong ones count as absent. */
export function validateHollowAnnotations(pod: Pod, parse: ParseDuration): string | undefined {
  const { runsFor, exitCode, readyAfter, cpu, memory } = hollowAnnotations;
  const problem = (name: string, what: string): string =>
    `invalid value ${JSON.stringify(pod.metadata.annotations?.[name])} for annotation ${name}: must be ${what}`;
  const has = (name: string): boolean => pod.metadata.annotations?.[name] !== undefined;
  for (const name of [runsFor, readyAfter])
    if (has(name) && durationOf(pod, name, parse) === undefined) return problem(name, 'a duration such as 5s');
  for (const name of [cpu, memory])
    if (has(name) && quantityOf(pod, name) === undefined) return problem(name, 'a quantity such as 100m');
  return has(exitCode) && exitCodeOf(pod) === undefined ? problem(exitCode, 'an exit code from 0 to 255') : undefined;
}

/** When and how a container ends; undefined: it runs on. */
export function hollowExit(pod: Pod, container: Container, parse: ParseDuration): HollowExit | undefined {
  if (isSidecar(container)) return undefined;
  if (isInitContainer(pod, container.name)) return { runsMs: 0, exitCode: 0 };
  const runsMs = durationOf(pod, hollowAnnotations.runsFor, parse);
  const exitCode = exitCodeOf(pod);
  const isJobs = (pod.metadata.ownerReferences ?? []).some(
    ({ kind, controller }) => kind === 'Job' && controller === true,
  );
  if (runsMs === undefined && exitCode === undefined && !isJobs) return undefined;
  return { runsMs: runsMs ?? MOMENT_MS, exitCode: exitCode ?? 0 };
}

/** Milliseconds after its start at which a container is ready. */
export function hollowReadyMs(pod: Pod, parse: ParseDuration): number {
  return durationOf(pod, hollowAnnotations.readyAfter, parse) ?? 0;
}
