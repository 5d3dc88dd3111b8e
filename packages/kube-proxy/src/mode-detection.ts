import type { Logger } from '@naru/component';
import { type ProgramError } from '@naru/node';
import { Iptables } from './iptables/iptables.ts';
import { Nft } from './nftables/nft.ts';
import { networkPolicyProbe, nftablesProbe } from './plan/probe-rules.ts';

interface DetectedMode {
  readonly kind: 'nftables' | 'iptables' | 'userspace';
  /** The iptables programs that work on this kernel. */
  readonly iptables: Iptables;
}

/** Why a probe failed, in one line; undefined if it passed. */
async function failureOf(probe: Promise<void>): Promise<string | undefined> {
  try {
    await probe;
    return undefined;
  } catch (error) {
    const { code, program, message, reason = message } = error as Error & Partial<ProgramError>;
    if (code === 'ENOENT' && program !== undefined) return `${program} was not found`;
    return reason.split('\n')[0];
  }
}

/** `--proxy-mode=auto`: the first of nftables, iptables and userspace that works here. Logs the choice, and why others failed. */
export async function detectMode(logger: Logger): Promise<DetectedMode> {
  const nftables = await failureOf(new Nft().check(nftablesProbe()));
  if (nftables === undefined) {
    logger.info({ mode: 'nftables' }, 'proxy mode detected');
    return { kind: 'nftables', iptables: new Iptables() };
  }
  const failures: Record<string, string> = { nftables };
  // Most distributions' iptables is a front end of nf_tables; a kernel without that needs the legacy programs.
  for (const program of ['iptables', 'iptables-legacy'] as const) {
    const iptables = new Iptables(program);
    const failure = await failureOf(iptables.check('IPv4'));
    if (failure === undefined) {
      logger.warn({ mode: 'iptables', program, failures }, 'nftables is unavailable, falling back to iptables');
      return { kind: 'iptables', iptables };
    }
    failures[program] = failure;
  }
  logger.warn({ mode: 'userspace', failures }, 'nftables and iptables are unavailable, falling back to userspace');
  return { kind: 'userspace', iptables: new Iptables() };
}

/** Why NetworkPolicies cannot be enforced in a detected mode, with the remedy; undefined if they can. */
export async function policyObstacle(kind: DetectedMode['kind']): Promise<string | undefined> {
  const remedy = 'run kube-proxy as root, with nft installed, on a kernel that supports nftables';
  // Connections through a Service would come from the node, which every policy admits.
  if (kind === 'userspace') return `kube-proxy fell back to the userspace mode; ${remedy}`;
  const failure = await failureOf(new Nft().check(networkPolicyProbe()));
  return failure === undefined ? undefined : `nftables is unavailable (${failure}); ${remedy}`;
}

/** The iptables and ipvs modes need ip6tables for IPv6, which a host may lack although iptables works. */
export async function warnWithoutIPv6(mode: string, iptables: Iptables, logger: Logger): Promise<void> {
  const reason = await failureOf(iptables.check('IPv6'));
  if (reason !== undefined)
    logger.error({ mode, reason }, 'this proxy mode cannot serve IPv6 on this host; use --proxy-mode=nftables');
}
