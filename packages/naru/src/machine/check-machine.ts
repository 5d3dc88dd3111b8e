import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { RefusedError } from '../base/errors.ts';
import { addressesOf } from '../host/host-addresses.ts';
import { files, keyFiles } from '../spec/data-dir-layout.ts';
import { ANY_ADDRESS } from '../spec/ports.ts';
import type { Placement } from './machine.ts';

/**
 * Checks that a machine can still play its part in the control plane.
 * @throws RefusedError
 */
export function checkMachine({ options: { dataDir, machines }, fixedAddress: address }: Placement): void {
  if (address === undefined) return;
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
          : 'Give it back, or remove the machine with `naru member remove NAME --data-dir DIR` on another one, and join it again with a new token'),
    );
}
