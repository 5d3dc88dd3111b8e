/** The steps of a start that has fewer nodes than the last one. The supervisor then removes their Nodes. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { RefusedError } from '../../base/errors.ts';
import type { CommandContext } from '../../base/terminal.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { primaryOf } from '../../spec/container-network.ts';
import { flagValue, registeredNodes } from '../../spec/process-spec.ts';
import { readNodeRemovals, saveNodeRemovals, type NodeRemoval } from '../../state/node-removals.ts';
import { stopLeftovers } from '../../supervisor/supervise.ts';

function droppedNodes(before: ControlPlane, now: ControlPlane): readonly NodeRemoval[] {
  const kept = new Set(now.processes.flatMap(registeredNodes));
  return before.processes.flatMap((spec) =>
    registeredNodes(spec)
      .filter((name) => !kept.has(name))
      .map((name) => ({ name, address: primaryOf(flagValue(spec.args, 'node-ip') ?? ''), droppedAtMs: Date.now() })),
  );
}

/** Pods outlive a killed supervisor, and with the new options nothing would ever stop those of a dropped node, or remove its network. */
export async function stopDroppedNodes(
  before: ControlPlane,
  now: ControlPlane,
  context: CommandContext,
): Promise<void> {
  if (droppedNodes(before, now).length === 0) return;
  const errors = (await stopLeftovers(before, undefined, context)) ?? [];
  if (errors.length > 0)
    throw new RefusedError(
      `failed to stop the pods of the previous run:\n  ${errors.join('\n  ')}\nFix the cause and run \`naru down\`.`,
    );
  await before.nodes.openHost(context).release();
}

/** Call it before the options are saved, since they are the only other record of the dropped nodes. */
export async function recordDroppedNodes(before: ControlPlane, now: ControlPlane): Promise<void> {
  const { dataDir } = now.options;
  const dropped = droppedNodes(before, now);
  if (dropped.length > 0) {
    const byName = new Map([...(await readNodeRemovals(dataDir)), ...dropped].map((each) => [each.name, each]));
    await saveNodeRemovals(dataDir, [...byName.values()]);
  }
  // Nothing renews these certificates any more, so they would be reported as expiring.
  for (const { name, role } of before.processes)
    if (role === 'kubelet' && !now.processes.some((each) => each.name === name))
      for (const path of [
        join(dataDir, `${name}.kubeconfig`),
        join(now.pki, `${name}.crt`),
        join(now.pki, `${name}.key`),
      ])
        await rm(path, { force: true });
}
