/**
 * Simulated behavior of hollow containers. By default, init containers succeed immediately, a Job's containers succeed after a
 * second, and all others run until stopped. Pod annotations, which can be set in a template or on a running pod,
 * override this.
 */
import { allContainers, isSidecar, parseGoDurationMs, tryParseQuantity, type Container, type Pod } from '@naru/api';
import { isInitContainer } from '../../plan/pod-spec.ts';

export const hollowAnnotations = {
  /** How long containers run, as a Go duration. */
  runsFor: 'hollow.naru.dev/runs-for',
  /** The containers' exit code. Without `runs-for`, they exit after a second. */
  exitCode: 'hollow.naru.dev/exit-code',
  /** How long after its start a container becomes ready, as a Go duration. */
  readyAfter: 'hollow.naru.dev/ready-after',
  /** `false` makes the containers fail their readiness probes. */
  ready: 'hollow.naru.dev/ready',
  /** The CPU and memory usage reported for each container, as quantities. Changes take effect immediately. */
  cpu: 'hollow.naru.dev/cpu',
  memory: 'hollow.naru.dev/memory',
} as const;

/** Followed by a container's name: that container exits at once. The value is an exit code, or an `ExitRequest` as JSON. */
const EXIT_PREFIX = 'exit.hollow.naru.dev/';

export interface HollowTermination {
  readonly exitCode: number;
  /** Default: Completed or Error. */
  readonly reason?: string | undefined;
  readonly message?: string | undefined;
}

export interface HollowExit extends HollowTermination {
  readonly runsMs: number;
}

interface ExitRequest extends HollowTermination {
  /** Limits the request to one run of the container, so that it need not be removed afterwards. Default: every run. */
  readonly restartCount?: number;
}

const MOMENT_MS = 1000;

function durationOf(pod: Pod, name: string): number | undefined {
  const ms = parseGoDurationMs(pod.metadata.annotations?.[name] ?? '');
  return ms === undefined || ms < 0 ? undefined : ms;
}

function exitCodeOf(pod: Pod): number | undefined {
  const text = pod.metadata.annotations?.[hollowAnnotations.exitCode] ?? '';
  return /^\d{1,3}$/u.test(text) && Number(text) <= 255 ? Number(text) : undefined;
}

const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && Number(value) >= 0;

const exitFields: Readonly<Record<string, (value: unknown) => boolean>> = {
  exitCode: (value) => isCount(value) && value <= 255,
  reason: (value) => typeof value === 'string',
  message: (value) => typeof value === 'string',
  restartCount: isCount,
};

function parseExitRequest(text: string | undefined): ExitRequest | undefined {
  if (text === undefined) return undefined;
  try {
    const value: unknown = JSON.parse(text);
    const request = typeof value === 'object' && value !== null ? value : { exitCode: value };
    const isValid = Object.entries(request).every(
      ([field, each]) => Object.hasOwn(exitFields, field) && exitFields[field]?.(each) === true,
    );
    return isValid && 'exitCode' in request ? (request as ExitRequest) : undefined;
  } catch {
    return undefined;
  }
}

function quantityOf(pod: Pod, name: string): number | undefined {
  const text = pod.metadata.annotations?.[name];
  const amount = text === undefined ? undefined : tryParseQuantity(text)?.toNumber();
  return amount === undefined || amount < 0 ? undefined : amount;
}

/** A container's simulated usage. The default is tiny but not zero, since metrics consumers treat zero as missing. */
export function hollowUsage(pod: Pod): { readonly cores: number; readonly bytes: number } {
  return {
    cores: quantityOf(pod, hollowAnnotations.cpu) ?? 0.001,
    bytes: quantityOf(pod, hollowAnnotations.memory) ?? 1 << 20,
  };
}

/** Returns an error message for the first invalid annotation, if any. The other functions treat invalid annotations as absent. */
export function validateHollowAnnotations(pod: Pod): string | undefined {
  const { runsFor, exitCode, readyAfter, ready, cpu, memory } = hollowAnnotations;
  const problem = (name: string, what: string): string =>
    `invalid value ${JSON.stringify(pod.metadata.annotations?.[name])} for annotation ${name}: must be ${what}`;
  const has = (name: string): boolean => pod.metadata.annotations?.[name] !== undefined;
  for (const name of [runsFor, readyAfter])
    if (has(name) && durationOf(pod, name) === undefined) return problem(name, 'a duration such as 5s');
  for (const name of [cpu, memory])
    if (has(name) && quantityOf(pod, name) === undefined) return problem(name, 'a quantity such as 100m');
  if (!['true', 'false'].includes(pod.metadata.annotations?.[ready] ?? 'true')) return problem(ready, 'true or false');
  for (const [name, text] of Object.entries(pod.metadata.annotations ?? {})) {
    if (!name.startsWith(EXIT_PREFIX)) continue;
    if (!allContainers(pod.spec).some((container) => name === EXIT_PREFIX + container.name))
      return `invalid annotation ${name}: the pod has no container of that name`;
    if (parseExitRequest(text) === undefined)
      return problem(
        name,
        'an exit code from 0 to 255, or JSON with exitCode and optionally reason, message and restartCount',
      );
  }
  return has(exitCode) && exitCodeOf(pod) === undefined ? problem(exitCode, 'an exit code from 0 to 255') : undefined;
}

/** A container's simulated run time and exit code; undefined if it runs until stopped. */
export function hollowExit(
  pod: Pod,
  { container, attempt }: { readonly container: Container; readonly attempt: number },
): HollowExit | undefined {
  const request = parseExitRequest(pod.metadata.annotations?.[EXIT_PREFIX + container.name]);
  if (request !== undefined && (request.restartCount ?? attempt) === attempt) return { ...request, runsMs: 0 };
  if (isSidecar(container)) return undefined;
  if (isInitContainer(pod, container.name)) return { runsMs: 0, exitCode: 0 };
  const runsMs = durationOf(pod, hollowAnnotations.runsFor);
  const exitCode = exitCodeOf(pod);
  const isJobs = (pod.metadata.ownerReferences ?? []).some(
    ({ kind, controller }) => kind === 'Job' && controller === true,
  );
  if (runsMs === undefined && exitCode === undefined && !isJobs) return undefined;
  return { runsMs: runsMs ?? MOMENT_MS, exitCode: exitCode ?? 0 };
}

/** The delay in milliseconds from a container's start until it is ready. */
export function hollowReadyMs(pod: Pod): number {
  return durationOf(pod, hollowAnnotations.readyAfter) ?? 0;
}

/** Whether the pod's containers fail their readiness probes. */
export function isHollowUnready(pod: Pod): boolean {
  return pod.metadata.annotations?.[hollowAnnotations.ready] === 'false';
}

/** An image's registry if it is under `.invalid`, the top-level domain that never resolves. No node can pull such an image. */
export function unresolvableRegistry(image: string): string | undefined {
  return /^([^/:]+\.invalid)(?::\d+)?\//u.exec(image)?.[1];
}
