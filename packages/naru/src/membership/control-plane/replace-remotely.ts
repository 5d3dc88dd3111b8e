import { poll } from '@naru/component/poll';
import { RefusedError } from '../../base/errors.ts';
import type { CommandContext } from '../../base/terminal.ts';
import { HealthProbe } from '../../health/health-probe.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { adminClient } from '../../state/admin-client.ts';
import { entryOf, type ManagedMember } from '../../store/replacement-plan.ts';
import type { StoreAdmin } from '../../store/store-admin.ts';
import { MachineRegistry } from './machine-registry.ts';
import { withReplacement } from './plan.ts';

const POLL_MS = 250;

/** Asks another machine to replace its member, and waits until the new member votes. @throws RefusedError */
export async function replaceRemotely(
  member: ManagedMember,
  controlPlane: ControlPlane,
  admin: StoreAdmin,
  { timeoutMs, print, signal }: Pick<CommandContext, 'print' | 'signal'> & { readonly timeoutMs: number },
): Promise<void> {
  const { name } = member;
  const { options } = controlPlane;
  const machine = options.machines?.others.find(({ members }) => members.some((each) => each.name === name));
  await using probe = await HealthProbe.open(controlPlane);
  if ((await probe.healthStatus({ role: 'apiserver', healthUrl: `${machine?.server}/livez` })) === undefined)
    throw new RefusedError(
      `cannot replace ${name}: its machine does not respond. If it is lost, run \`naru member remove ${machine?.name}\`, and join a new one`,
    );
  const oldId = entryOf(member, (await admin.state()).members)?.id ?? 0n;
  await using client = await adminClient(options.dataDir, controlPlane.server);
  await new MachineRegistry(client)
    .update((machines) => withReplacement(machines, name, oldId.toString(16)))
    .catch((cause: Error) => {
      throw new RefusedError(
        `cannot replace ${name} from here (${cause.message}); run this command on ${machine?.name}`,
        { cause },
      );
    });
  print(`replacing ${name} on ${machine?.name}; its old data, if any, is kept there`);
  const isReplaced = async () => {
    const entry = entryOf(member, (await admin.state()).members);
    return entry !== undefined && entry.id !== oldId && !entry.isLearner;
  };
  if (await poll(isReplaced, (isDone) => isDone || signal.aborted, { timeoutMs, intervalMs: POLL_MS })) return;
  throw new RefusedError(
    `the replacement has not finished yet; it continues on ${machine?.name}, where \`naru status --data-dir DIR\` shows its state`,
  );
}
