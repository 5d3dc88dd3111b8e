import { existsSync, readFileSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '@naru/component';
import { cniConfigFile, cniTemplateOf } from '../../spec/host-runtime.ts';
import { cniTemplate } from './containerd-config.ts';

interface Ipam {
  readonly ranges?: readonly (readonly { subnet?: string }[])[];
  readonly routes?: unknown;
}

const ipamOf = (config: string): Ipam | undefined =>
  (JSON.parse(config) as { plugins: readonly { ipam?: Ipam }[] }).plugins.find(({ ipam }) => ipam !== undefined)?.ipam;

/**
 * Writes the template of a node's CNI configuration. The kubelet generates the configuration only once, so an existing one is
 * regenerated here with its pod CIDRs: the data directory may have moved, or the template changed. A damaged one is deleted.
 */
export async function writeCniConfig(
  containerdDir: string,
  { bridge, plugins }: { readonly bridge: string; readonly plugins: string },
): Promise<void> {
  const range = existsSync(join(plugins, 'tuning')) ? pingGroupRange(readGidMap()) : undefined;
  const template = cniTemplate(containerdDir, bridge, range);
  await writeDurably(cniTemplateOf(containerdDir), template);
  const path = cniConfigFile(containerdDir);
  const existing = await readFile(path, 'utf8')
    .then(ipamOf)
    .catch(() => undefined);
  if (existing?.ranges?.[0]?.[0]?.subnet === undefined) await rm(path, { force: true });
  else await writeDurably(path, cniTemplate(containerdDir, bridge, range, existing));
}

const GID_MAP = '/proc/self/gid_map';
const readGidMap = (): string => (existsSync(GID_MAP) ? readFileSync(GID_MAP, 'utf8') : '');

/**
 * The widest net.ipv4.ping_group_range in a user namespace, where containerd sets none; undefined outside one. The kernel requires
 * both ends to be mapped, and to be in ascending order on the host too.
 */
export function pingGroupRange(gidMap: string): string | undefined {
  const extents = [...gidMap.matchAll(/\b(\d+) +(\d+) +(\d+)/gu)]
    .map(([, inside, outside, count]) => ({ inside: Number(inside), outside: Number(outside), count: Number(count) }))
    .toSorted((a, b) => a.inside - b.inside);
  const last = extents.at(-1);
  if (last === undefined || last.count === 2 ** 32 - 1) return undefined;
  const first = extents.find(({ outside }) => outside <= last.outside) ?? last;
  return `${first.inside} ${Math.min(last.inside + last.count - 1, 2 ** 31 - 1)}`;
}
