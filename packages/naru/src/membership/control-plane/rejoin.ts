/** Lets a control-plane machine join its cluster again: after a restore elsewhere, its removal or a change of its address. */
import { globSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { CommandContext } from '../../base/terminal.ts';
import { addressesOf } from '../../host/host-addresses.ts';
import type { ClusterOptions } from '../../spec/options.ts';
import { ANY_ADDRESS } from '../../spec/ports.ts';
import { adminClient } from '../../state/admin-client.ts';
import { forgetMachines } from '../../state/machine-list-file.ts';
import { setAside } from '../../store/member-launch.ts';
import { savedRefusal } from './machine-agreement.ts';
import { MachineRegistry } from './machine-registry.ts';

/** Whether the machine is no member of the control plane of `server`. One that cannot ask may be needed for the quorum, so it is a member. */
export async function isFormerMember(options: ClusterOptions, server: string): Promise<boolean> {
  const address = options.machines?.self.address;
  if (address === undefined || !addressesOf(ANY_ADDRESS).includes(address)) return true;
  if ((await savedRefusal(options)) !== undefined) return true;
  await using client = await adminClient(options.dataDir, server);
  return await new MachineRegistry(client).read().then(
    (listed = []) => !listed.some((each) => each.address === address),
    () => false,
  );
}

/** Sets the machine's store aside. Its volumes, images and backups stay in place. */
export async function endMembership({ dataDir, print }: CommandContext): Promise<void> {
  await forgetMachines(dataDir);
  const requestedAt = new Date().toISOString().replaceAll(/\W/gu, '');
  for (const path of globSync('kv-+([0-9])/member', { cwd: dataDir }).toSorted()) {
    await setAside(join(dataDir, path), { requestedAt });
    print(`kept the previous data of ${dirname(path)} in ${join(dataDir, path)}.replaced-${requestedAt}`);
  }
  // The machine is now one node. Nothing would renew the certificates of others.
  for (const path of globSync(['kubelet-+([0-9]).kubeconfig', 'pki/kubelet-+([0-9]).{crt,key}'], { cwd: dataDir }))
    await rm(join(dataDir, path));
}
