/** Chooses the runtime of a new cluster that names none: containerd where it works, and otherwise processes. */
import { globSync } from 'node:fs';
import { UsageError } from '@naru/component';
import { invocation } from '../base/installation.ts';
import type { CommandContext } from '../base/terminal.ts';
import type { ChosenOptions } from '../spec/options.ts';
import { kindOf } from '../state/data-dir.ts';
import type { ControlPlane } from './machine.ts';

type Resolve = (given: ChosenOptions) => Promise<ControlPlane>;

/** A cluster of container nodes, or the reason why it would not start. */
async function tryContainerd(
  given: ChosenOptions,
  resolve: Resolve,
  context: CommandContext,
): Promise<ControlPlane | string> {
  const has = (pattern: string): boolean => globSync(pattern, { cwd: context.dataDir }).length > 0;
  // A restored snapshot, or a cluster whose options were deleted: the store has the addresses of its runtime.
  const hasData = has('kv-[1-9]');
  if (hasData && !has('containerd-1')) return 'the data directory has a store, but no container nodes';
  let reason: string | undefined;
  try {
    const cluster = await resolve({ ...given, runtime: 'containerd', egress: given.egress ?? true });
    reason = `containerd is not available; \`${invocation(context)} doctor\` shows why`;
    await cluster.nodes.openHost(context).check();
    return cluster;
  } catch (error) {
    if (hasData || !(error instanceof UsageError)) throw error;
    return reason ?? error.message;
  }
}

/** Resolves the options, and prints the runtime if it was chosen here. */
export async function withChosenRuntime(
  given: ChosenOptions,
  resolve: Resolve,
  context: CommandContext,
): Promise<ControlPlane> {
  const isDecided = given.runtime !== undefined || given.hostNode === true || kindOf(context.dataDir) !== undefined;
  if (isDecided || process.platform !== 'linux') return await resolve(given);
  const result = await tryContainerd(given, resolve, context);
  const hasFailed = typeof result === 'string';
  const cluster = hasFailed ? await resolve(given) : result;
  context.print(
    hasFailed
      ? `using --runtime process (${result})`
      : `using --runtime containerd${cluster.nodes.hasEgress ? ' --egress' : ''}, which runs container images`,
  );
  return cluster;
}
