/** The backup hooks that Velero defines as annotations of a pod. */
import { attempt, keyOf, parseGoDurationMs, type Pod } from '@naru/api';
import { messageOf } from '@naru/component';
import type { RuntimeService } from '../runtime-service.ts';

/** Velero's default. As there, it also replaces a timeout that is zero or invalid. */
const TIMEOUT_MS = 30_000;
const prefixes = {
  pre: ['pre.hook.backup.velero.io', 'hook.backup.velero.io'],
  post: ['post.hook.backup.velero.io'],
} as const;

export interface Hook {
  /** For messages. */
  readonly name: string;
  readonly containerId: string;
  readonly command: readonly string[];
  readonly timeoutSeconds: number;
  readonly mayFail: boolean;
}

type Phase = keyof typeof prefixes;

function hookOf(pod: Pod, phase: Phase, idOf: (container: string) => string | undefined): Hook | undefined {
  const { annotations = {} } = pod.metadata;
  const prefix = prefixes[phase].find((each) => annotations[`${each}/command`]);
  if (prefix === undefined) return undefined;
  const read = (field: string, preset = ''): string => annotations[`${prefix}/${field}`] || preset;
  const invalid = (field: string, rule: string): Error =>
    new Error(`pod ${keyOf(pod)}: the annotation ${prefix}/${field} must be ${rule}`);
  const text = read('command');
  const command: unknown = text.startsWith('[') ? attempt(() => JSON.parse(text) as unknown) : [text];
  if (!Array.isArray(command) || command.length === 0 || !command.every((each) => typeof each === 'string'))
    throw invalid('command', 'a program, or a JSON array of strings');
  const timeoutMs = Math.max(0, parseGoDurationMs(read('timeout')) ?? 0) || TIMEOUT_MS;
  const container = read('container', pod.spec?.containers[0]?.name);
  const containerId = idOf(container);
  if (containerId === undefined && !pod.spec?.containers.some(({ name }) => name === container))
    throw invalid('container', 'the name of a container');
  if (containerId === undefined) return undefined;
  const name = `the ${phase}-backup hook of pod ${keyOf(pod)}`;
  const [timeoutSeconds, mayFail] = [Math.ceil(timeoutMs / 1000), read('on-error') === 'Continue'];
  return { name, containerId, command, timeoutSeconds, mayFail };
}

/**
 * The hooks of a pod whose containers run. Hooks that call fsfreeze are left out, so the pod is paused instead: a local volume is
 * a directory, and they would freeze the node's whole file system, on which the backup and the second hook depend.
 * @param idOf the ID of a container, if it runs
 * @throws Error if an annotation is invalid
 */
export function hooksOf(pod: Pod, idOf: (container: string) => string | undefined): Partial<Record<Phase, Hook>> {
  const [pre, post] = [hookOf(pod, 'pre', idOf), hookOf(pod, 'post', idOf)];
  if (pre?.command.some((word) => /\b(?:fsfreeze|xfs_freeze)\b/u.test(word)) === true) return {};
  return { ...(pre && { pre }), ...(post && { post }) };
}

/** The message has none of the hook's output, which may hold a secret. @returns whether it succeeded @throws Error unless it may fail */
export async function runHook(hook: Hook, runtime: Pick<RuntimeService, 'execSync'>): Promise<boolean> {
  const { name, containerId, command, timeoutSeconds, mayFail } = hook;
  const problem = await runtime.execSync(containerId, command, { timeoutSeconds }).then(
    ({ exitCode }) => (exitCode === 0 ? undefined : `exited with ${exitCode}`),
    (error: unknown) => `failed: ${messageOf(error)}`,
  );
  if (problem !== undefined && !mayFail) throw new Error(`${name} ${problem}`);
  return problem === undefined;
}
