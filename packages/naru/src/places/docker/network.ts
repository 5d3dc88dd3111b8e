/** The Docker network of a cluster's container. It has one of its own, so that other containers cannot reach it. */
import { cidrsOverlap, parseCidr } from '@naru/api';
import { RefusedError } from '../../base/errors.ts';
import type { DockerCli } from '../../host/docker-cli.ts';
import { listRanges, rangesOf } from '../../spec/address-ranges.ts';
import type { AddressRanges } from '../../spec/options.ts';

const ATTEMPTS_MAX = 8;

interface NetworkInfo {
  readonly IPAM: { readonly Config: readonly { readonly Subnet: string; readonly Gateway?: string }[] };
}

/** Whether a subnet overlaps an address range of the cluster. Docker's default pools include the nodes' 172.30.0.0/16. */
export function overlapsCluster(subnet: string, portBase: number, chosen: AddressRanges = {}): boolean {
  const theirs = parseCidr(subnet);
  return (
    theirs !== undefined && listRanges(rangesOf({ ...chosen, portBase })).some(({ cidr }) => cidrsOverlap(cidr, theirs))
  );
}

export async function removeNetwork(docker: DockerCli, name: string): Promise<void> {
  if ((await docker.inspect('network', name)) !== undefined) await docker.output(['network', 'rm', name]);
}

/** Creates the network unless a usable one exists. @returns its IPv4 gateway, which on Linux is an address of the host */
export async function ensureNetwork(
  docker: DockerCli,
  {
    name,
    label,
    portBase,
    ...chosen
  }: AddressRanges & { readonly name: string; readonly label: string; readonly portBase: number },
): Promise<string | undefined> {
  const create = async (each: string, ...flags: readonly string[]): Promise<string> =>
    await docker.output(['network', 'create', `--label=${label}`, ...flags, each]);
  await using placeholders = new AsyncDisposableStack();
  for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
    if ((await docker.inspect('network', name)) === undefined) await create(name);
    const ranges = (await docker.inspect<NetworkInfo>('network', name))?.IPAM.Config ?? [];
    const overlapping = ranges.find(({ Subnet }) => overlapsCluster(Subnet, portBase, chosen));
    if (overlapping === undefined) return ranges.find(({ Subnet }) => parseCidr(Subnet)?.family === 4)?.Gateway;
    // The engine chooses the subnet. Occupy this one, so that it chooses another.
    await removeNetwork(docker, name);
    const placeholder = `${name}-${attempt}`;
    await create(placeholder, `--subnet=${overlapping.Subnet}`);
    placeholders.defer(async () => await removeNetwork(docker, placeholder));
  }
  throw new RefusedError(
    "Docker's address pools overlap the cluster's address ranges; choose another --port-base, or run `docker network prune`",
  );
}
