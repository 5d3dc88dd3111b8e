/** Compares a cluster's address ranges with the routes of the host's other programs, such as a VPN. */
import { cidrCovers, cidrsOverlap, formatCidr, formatIp, hostCidrOf, parseCidr, type Cidr } from '@naru/api';
import { messageOf, shellWord, UsageError } from '@naru/component';
import { ROUTE_PROTOCOL, runProgram } from '@naru/node';
import { RefusedError } from '../../base/errors.ts';
import { describeRange, listRanges, withFreeRanges, type AddressRange } from '../../spec/address-ranges.ts';
import type { AddressRanges, ClusterOptions } from '../../spec/options.ts';
import { findOtherOwner } from '../machine-claim.ts';

/** A wider route stands in for the default route, as a VPN's 0.0.0.0/1 does, and says nothing about the addresses in use. */
const PREFIX_LENGTH_MIN = 8;
const NAMED_MAX = 3;

/** The routes that nodes add to the host, which other programs' routes may overlap. */
export interface NodeRoutes {
  readonly ranges: AddressRanges;
  /** The interfaces whose routes are the nodes' own. */
  readonly devices: readonly string[];
  /** The range of which the user's network plugin routes parts. */
  readonly pluginCidr?: string | undefined;
}

interface HostRoute {
  readonly cidr: Cidr;
  readonly device: string;
  /** Whether it is the local route of one of the host's addresses. */
  readonly isAddress: boolean;
}

type ListedRoute = Readonly<Partial<Record<'type' | 'dst' | 'dev' | 'protocol' | 'prefsrc', string>>> & {
  readonly nexthops?: readonly { readonly dev?: string }[];
};

/** A cluster's interface and its run directory have the same name. */
const isClusterInterface = (device: string): boolean => /^naru-\d+$/u.test(device);

/** The routes of all tables, the widest first. naru's own routes count only if they belong to a cluster's interface. */
async function readRoutes(): Promise<readonly HostRoute[]> {
  const args = ['-json', 'route', 'show', 'table', 'all'];
  const { stdout } = await runProgram('ip', args);
  const listed = JSON.parse(stdout) as readonly ListedRoute[];
  const deviceWith = new Map(listed.filter(({ type }) => type === 'local').map(({ dst, dev }) => [dst, dev]));
  return listed
    .flatMap(({ type = 'unicast', dst = '', dev, protocol, prefsrc, nexthops }) => {
      const cidr = parseCidr(dst) ?? parseCidr(hostCidrOf(dst));
      const device =
        (type === 'local' && dev === 'lo' ? deviceWith.get(prefsrc) : undefined) ?? dev ?? nexthops?.[0]?.dev ?? '';
      if (cidr === undefined || cidr.prefixLength < PREFIX_LENGTH_MIN || !['unicast', 'local'].includes(type))
        return [];
      if (protocol === ROUTE_PROTOCOL && !isClusterInterface(device)) return [];
      return { cidr, device, isAddress: type === 'local' && !dst.includes('/') };
    })
    .toSorted((a, b) => a.cidr.prefixLength - b.cidr.prefixLength);
}

interface Survey {
  /** The ranges that the nodes route on this host. */
  readonly ranges: AddressRanges;
  /** The routes that are not the nodes' own. */
  readonly routes: readonly HostRoute[];
}

async function survey(own: NodeRoutes | undefined): Promise<Survey> {
  if (own === undefined) return { ranges: {}, routes: [] };
  const ofPlugin = listRanges({ podCidr: own.pluginCidr });
  const routes = (await readRoutes()).filter(
    ({ device, cidr }) => !own.devices.includes(device) && !ofPlugin.some((range) => cidrCovers(range.cidr, cidr)),
  );
  return { ranges: own.ranges, routes };
}

/** A start does not depend on the routes being readable. `describeOverlaps` reports the failure. */
const surveyIfPossible = async (own: NodeRoutes | undefined): Promise<Survey> =>
  await survey(own).catch(() => ({ ranges: {}, routes: [] }));

interface Overlap {
  readonly range: AddressRange;
  readonly routes: readonly HostRoute[];
}

const overlapsOf = ({ ranges, routes }: Survey): readonly Overlap[] =>
  listRanges(ranges)
    .map((range) => ({ range, routes: routes.filter(({ cidr }) => cidrsOverlap(cidr, range.cidr)) }))
    .filter((each) => each.routes.length > 0);

function describeOverlap({ range, routes }: Overlap): string {
  const networks = routes.filter(({ isAddress }) => !isAddress);
  const names = [
    ...new Set((networks.length > 0 ? networks : routes).map(({ cidr, device }) => `${formatCidr(cidr)} (${device})`)),
  ];
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : '';
  return `${describeRange(range)} overlaps the host's route to ${names.slice(0, NAMED_MAX).join(', ')}${more}`;
}

/** The lines of a warning about the addresses that the nodes hide; none if there is no overlap. */
export async function describeOverlaps(own: NodeRoutes | undefined): Promise<readonly string[]> {
  try {
    const overlaps = overlapsOf(await survey(own));
    if (overlaps.length === 0) return [];
    const flags = new Set(overlaps.map(({ range }) => `--${range.flag}`));
    return [
      ...overlaps.map((each) => `warning: ${describeOverlap(each)}`),
      `  While the cluster runs, other machines with such addresses may be unreachable. A new cluster can have other ranges: ${[...flags].join(', ')}`,
    ];
  } catch (error) {
    return [`warning: cannot compare the cluster's address ranges with the host's routes: ${messageOf(error)}`];
  }
}

/**
 * The options of a new cluster, whose default ranges avoid the host's routes, and a line for each range that has moved.
 * @throws UsageError if a given range contains an address of the host, which could cut the host off its network
 */
export async function chooseRanges(
  requested: ClusterOptions,
  own: NodeRoutes | undefined,
): Promise<{ readonly options: ClusterOptions; readonly notes: readonly string[] }> {
  const found = await surveyIfPossible(own);
  for (const { range, routes } of overlapsOf({ ...found, ranges: requested })) {
    const address = routes.find(({ isAddress }) => isAddress);
    if (address !== undefined)
      throw new UsageError(
        `--${range.flag} ${formatCidr(range.cidr)}: contains this host's address ${formatIp(address.cidr)} (${address.device}); choose another range`,
      );
  }
  const options = withFreeRanges(
    requested,
    found.routes.map(({ cidr }) => cidr),
    found.ranges,
  );
  const notes = overlapsOf(found).flatMap((overlap) => {
    const { option, cidr } = overlap.range;
    return listRanges({ [option]: options[option] })
      .filter((now) => now.cidr.family === cidr.family && now.cidr.number !== cidr.number)
      .map((now) => `${describeOverlap(overlap)}; using ${formatCidr(now.cidr)}`);
  });
  return { options, notes };
}

/** @throws RefusedError if another cluster on this host routes one of the ranges, since each would replace the other's routes */
export async function refuseRangesOfOthers(own: NodeRoutes | undefined, dataDir: string): Promise<void> {
  for (const { range, routes } of overlapsOf(await surveyIfPossible(own)))
    for (const { device } of routes.filter((each) => isClusterInterface(each.device))) {
      const owner = findOtherOwner({ runDir: `/run/${device}`, dataDir });
      if (owner !== undefined)
        throw new RefusedError(
          `${describeRange(range)} is in use by the cluster in ${owner}; ` +
            `run \`naru down --data-dir ${shellWord(owner)}\` first, or use another --${range.flag} for a new cluster`,
        );
    }
}
