/** The options that a backup carries, and the machine that they become where it is restored. */
import { validate } from '@naru/component/configuration';
import { RefusedError } from '../base/errors.ts';
import { networksOf } from '../host/host-addresses.ts';
import { files } from '../spec/data-dir-layout.ts';
import { defaultOptions } from '../spec/options.ts';
import { ANY_ADDRESS } from '../spec/ports.ts';
import { describeFixed } from '../spec/problems.ts';
import { formatJson } from '../state/json-file.ts';
import { clusterFileSchema } from '../state/options-file-schema.ts';
import { describeCluster, placeCluster, savedOptionsOf } from './describe-machine.ts';
import type { ControlPlane } from './machine.ts';
import { findFixedChange } from './saved-options.ts';
import { compactConflict } from './validate-options.ts';

/** The text of cluster.json in a backup. */
export function optionsForBackup(controlPlane: ControlPlane): string {
  const saved = { ...savedOptionsOf(controlPlane), machines: undefined, launcher: undefined, imageAdvice: undefined };
  return formatJson(saved);
}

/** The cluster that took a backup. @param dataDir its data directory, if the options do not name it @throws UsageError */
export function clusterOfBackup(options: unknown, dataDir: string): ControlPlane {
  const saved = validate(clusterFileSchema, options, { source: `${files.cluster} in the backup` });
  return describeCluster({ ...defaultOptions, dataDir, ...saved });
}

export const isOwnAddress = (address: string): boolean =>
  address === ANY_ADDRESS || address.startsWith('127.') || networksOf(address).length > 0;

/** A backup's cluster as the first machine on this host. */
export function onThisHost(backup: ControlPlane, { hasVolumes }: { readonly hasVolumes: boolean }): ControlPlane {
  let saved = savedOptionsOf(backup);
  // Volumes are bound to the name of their node. A joined control-plane machine keeps its name only as a host node.
  if (saved.machine !== undefined && hasVolumes)
    saved = { ...saved, hostNode: true, egress: undefined, machine: { ...saved.machine, nodeGateway: undefined } };
  const isRootless = saved.runtime === 'containerd' && saved.hostNode !== true && process.getuid?.() !== 0;
  const keepsListen = saved.listen !== undefined && !isRootless && isOwnAddress(saved.listen);
  return describeCluster({
    ...saved,
    // `naru up` finds its address.
    machine: saved.hostNode === true ? saved.machine : undefined,
    listen: keepsListen ? saved.listen : undefined,
    // `naru up` chooses the cgroups anew.
    rootless: isRootless ? { cgroups: 'none' } : undefined,
  });
}

/** A backup's cluster in a directory that has its own fixed options. @throws RefusedError if the stored addresses would not fit */
export function inExistingDirectory(backup: ControlPlane, existing: ControlPlane): ControlPlane {
  const current = savedOptionsOf(existing);
  const { dataDir, kv, listen, rootless, hostRuntime, machine, nodes } = current;
  const own = { kv, listen, rootless, hostRuntime, machine, ...(machine && { nodes }) };
  const options = { ...savedOptionsOf(backup), ...own };
  const fixed = findFixedChange(options, current);
  if (fixed !== undefined)
    throw new RefusedError(
      `--${fixed.flag} is fixed in ${dataDir}, and the backup's cluster was created ${describeFixed(fixed.flag, fixed.value)}; restore it into an empty --data-dir`,
    );
  const canBeCompact = compactConflict(placeCluster(options)) === undefined;
  return describeCluster(canBeCompact ? options : { ...options, compact: undefined });
}
