import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { UsageError } from '@naru/component';
import { keyFiles } from '../../backups/cluster-keys.ts';
import { RefusedError } from '../../base/errors.ts';
import { addressesOf } from '../../host/host-addresses.ts';
import { files } from '../../spec/data-dir-layout.ts';
import type { ClusterOptions } from '../../spec/options.ts';
import { ANY_ADDRESS } from '../../spec/placement.ts';

/**
 * Checks that a machine can still play its part in the control plane with these options.
 * @throws UsageError or RefusedError
 */
export function checkMachine({ dataDir, machine, machines, nodes, listen, etcd }: ClusterOptions): void {
  if (machine !== undefined && nodes !== 1)
    throw new UsageError(`--nodes ${nodes}: a machine that has joined is one node; add others with \`naru join\``);
  const address = machines?.self.address ?? machine?.address;
  if (address === undefined) return;
  if (listen !== address && listen !== ANY_ADDRESS)
    throw new UsageError(`--listen cannot be changed: the control plane knows this machine as ${address}`);
  if (etcd !== undefined && (machines?.self.members.length ?? 0) > 0)
    throw new UsageError(
      '--etcd-servers: this control plane is open to other machines; first back it up and restore it, which makes it one machine again',
    );
  // A machine on its own replaces a missing key, but the other machines would not trust the new one.
  const lost = keyFiles.find((name) => name.endsWith('.key') && !existsSync(join(dataDir, files.pki, name)));
  if (lost !== undefined && (machines?.others.length ?? 0) > 0)
    throw new RefusedError(
      `${join(dataDir, files.pki, lost)} is missing; copy it, with its certificate or public key, from another control-plane machine`,
    );
  if (!addressesOf(ANY_ADDRESS).includes(address))
    throw new RefusedError(
      `the control plane knows this machine as ${address}, but the host no longer has that address. ` +
        (machines?.others.length === 0
          ? 'Give it back, or run `naru backup cluster.db` and `naru restore cluster.db` to move the cluster'
          : 'Give it back, or remove the machine with `naru member remove NAME --data-dir DIR` on another one, reset it and join it again'),
    );
}
