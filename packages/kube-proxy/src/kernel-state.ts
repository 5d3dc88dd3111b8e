/** Removes the kernel state that other proxy modes, ours or upstream's, have left. */
import type { Cidr } from '@naru/api';
import { resolves, type Logger } from '@naru/component';
import { removeAnnouncements } from '@naru/node';
import { Iptables, removeLegacyRules } from './iptables/iptables.ts';
import { Ipvs } from './ipvs/ipvs.ts';
import { Nft } from './nftables/nft.ts';
import { removePolicyTable } from './plan/policy-table.ts';

interface RemovalOptions {
  readonly iptables: Iptables;
  /** IPVS virtual servers in these CIDRs stay. */
  readonly excludeCIDRs: readonly Cidr[];
  readonly logger: Logger;
}

/** Removes the leftovers that would still affect traffic beside the rules of `mode`. Failures are logged. */
export async function removeOtherModes(
  mode: 'nftables' | 'iptables' | 'ipvs',
  { iptables, excludeCIDRs, logger }: RemovalOptions,
): Promise<void> {
  const attempt = async (step: Promise<void>): Promise<void> =>
    await step.catch((error: unknown) =>
      logger.warn({ err: error }, 'failed to remove the rules of another proxy mode'),
    );
  // The iptables and ipvs modes share their chains, so each one's first write has replaced those of the other.
  if (mode === 'nftables') await attempt(iptables.removeAll());
  // A node without nftables has no such tables.
  else await new Nft().removeTables().catch(() => undefined);
  if (mode === 'nftables' || (await iptables.usesNftables().catch(() => false))) await attempt(removeLegacyRules());
  await attempt(mode === 'ipvs' ? new Ipvs().removeUpstreamSets() : new Ipvs().removeAll(excludeCIDRs));
}

/** `--cleanup`: removes the kernel state of every proxy mode, the NetworkPolicy rules and the announced addresses. */
export async function cleanUpAllModes(excludeCIDRs: readonly Cidr[]): Promise<void> {
  await removeAnnouncements();
  const nft = new Nft();
  // Where root cannot use nftables, there are no such rules to remove. Other users get nft's error.
  const hasNftables = await resolves(nft.check(removePolicyTable('IPv4')));
  if (hasNftables || process.getuid?.() !== 0) {
    await nft.removeTables();
    await nft.removePolicies();
  }
  await new Iptables().removeAll();
  await removeLegacyRules();
  await new Ipvs().removeAll(excludeCIDRs);
}
