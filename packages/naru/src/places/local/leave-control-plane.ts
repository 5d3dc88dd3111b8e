import type { CommandContext } from '../../base/terminal.ts';
import { HealthProbe } from '../../health/health-probe.ts';
import { lastGoodCluster } from '../../machine/saved-machine.ts';
import { MachineRegistry } from '../../membership/control-plane/machine-registry.ts';
import { removeMembers } from '../../membership/control-plane/remove-members.ts';
import { adminClient } from '../../state/admin-client.ts';
import { ControlClient } from '../../supervisor/control/control-client.ts';

const TIMEOUT_MS = 20_000;

/**
 * Removes a running machine from its control plane before `naru reset` deletes its member, which would otherwise count against
 * the quorum. A stopped data directory may be a copy, so it removes nothing. Failures are printed, and do not stop the reset.
 */
export async function leaveControlPlane(dataDir: string, { print, remark, signal }: CommandContext): Promise<void> {
  const controlPlane = await lastGoodCluster(dataDir);
  const machines = controlPlane?.options.machines;
  if (controlPlane === undefined || machines === undefined || machines.others.length === 0) return;
  const { name, address } = machines.self;
  try {
    if (!(await new ControlClient(dataDir).isRunning())) throw new Error('it is not running');
    await using client = await adminClient(dataDir, controlPlane.server);
    await using probe = await HealthProbe.open(controlPlane);
    const registry = new MachineRegistry(client);
    if ((await registry.read())?.some((each) => each.address === address) !== true) return;
    const admin = controlPlane.etcd === undefined ? probe.store : undefined;
    await removeMembers([name], { registry, admin, timeoutMs: TIMEOUT_MS, signal });
    print(`removed ${name} from the control plane`);
  } catch (error) {
    remark(
      `${name} could not leave the control plane (${(error as Error).message}). ` +
        `If \`naru member list\` on another machine still shows it, run \`naru member remove ${name}\` there.`,
    );
  }
}
