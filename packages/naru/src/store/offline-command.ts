/** Runs kv-raft's offline subcommands, `backup` and `restore`. */
import { BULK_TIMEOUT_MS, runProgram, type ProgramError } from '@naru/node';
import { RefusedError } from '../base/errors.ts';
import type { CommandContext } from '../base/terminal.ts';
import { componentCommand, componentEnvironment } from '../host/processes/component-command.ts';

/** 100,000 revisions per second, which is more than any store can write. */
const REVISIONS_PER_MS = 100;
/** Applies only when the clock is behind the backup's revision. */
const BUMP_REVISION = 1_000_000_000;

/**
 * Flags that bump the revision past any that a client has seen. The new revision derives from the clock. A fixed bump would
 * repeat revisions if one backup is restored twice, or an older backup after a newer one.
 */
export function bumpFlags(): readonly string[] {
  return [`--bump-revision=${BUMP_REVISION}`, `--bump-revision-to=${Date.now() * REVISIONS_PER_MS}`];
}

interface Outcome {
  /** The data source that `kv-raft backup` read. */
  readonly source?: string;
  /** The cluster ID, in hexadecimal, and the revision of the store that `kv-raft restore` created. */
  readonly cluster?: string;
  readonly revision?: number;
  readonly warnings: readonly string[];
}

/** @throws RefusedError with kv-raft's message */
export async function runOffline(
  args: readonly string[],
  { cwd, env, remark, signal }: CommandContext,
): Promise<Outcome> {
  const [program, ...first] = (await componentCommand(remark))('kv-raft');
  try {
    const options = { cwd, env: componentEnvironment(env), signal, timeoutMs: BULK_TIMEOUT_MS };
    return JSON.parse((await runProgram(program, [...first, ...args], options)).stdout) as Outcome;
  } catch (cause) {
    const { message, reason = message } = cause as Error & Partial<ProgramError>;
    throw new RefusedError(reason.replace(/^kv-raft \w+: /u, ''), { cause });
  }
}
