/** Completes the saved options and the flags of `naru up` with what this host is like, and validates them. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { UsageError } from '@naru/component';
import { launcherSettings } from '../base/launcher-settings.ts';
import type { CommandContext } from '../base/terminal.ts';
import { addressesOf, ipv6Beside, missingIpv6, networksOf } from '../host/host-addresses.ts';
import { refuseOtherOwner } from '../host/machine-claim.ts';
import { identifyHost } from '../nodes/host/host-identity.ts';
import { runDirOf } from '../nodes/host/host-node.ts';
import { checkHostRuntime, chooseHostRuntime, type HostRuntimeRequest } from '../nodes/host/runtime-checks.ts';
import type { NodeIdentity } from '../nodes/nodes.ts';
import { findCgroupSource } from '../host/delegated-cgroup.ts';
import { isInNamespaces } from '../places/rootless/namespace-processes.ts';
import { findLostRange, onlyRanges } from '../spec/address-ranges.ts';
import { containerNetwork } from '../spec/container-network.ts';
import { files } from '../spec/data-dir-layout.ts';
import type { HostRuntime } from '../spec/host-runtime.ts';
import type { AddressRanges, ChosenOptions, ClusterOptions } from '../spec/options.ts';
import { ANY_ADDRESS } from '../spec/ports.ts';
import { fixedOptionError } from '../spec/problems.ts';
import { checkMachine } from './check-machine.ts';
import { withChosenRuntime } from './choose-runtime.ts';
import { describeCluster, placeCluster, reconfigure, savedOptionsOf } from './describe-machine.ts';
import { checkedPool } from './load-balancer-pool.ts';
import type { ControlPlane } from './machine.ts';
import { resolveOptions, type SavedOptions } from './saved-options.ts';
import { validateOptions, validatePlatform } from './validate-options.ts';

export interface ClusterChoices {
  /** The options of `optionFlags`. */
  readonly chosen: ChosenOptions;
  /** Parses the remaining flags and reads their files, which may be pipes. The Docker backend passes those flags on instead. */
  readonly readOthers?: () => Promise<ChosenOptions>;
  readonly hostRuntime: HostRuntimeRequest;
}

/**
 * Sets `rootless`, if a user other than root starts container nodes.
 * @throws UsageError if the cluster was created in the other mode
 */
async function withRootless(options: SavedOptions, env: NodeJS.ProcessEnv): Promise<SavedOptions> {
  if (options.runtime !== 'containerd' || isInNamespaces(env)) return options;
  const isRoot = process.getuid?.() === 0;
  // The files of images and volumes have other owners in each mode.
  if (existsSync(join(options.dataDir, files.cluster)) && isRoot !== (options.rootless === undefined))
    throw new UsageError(
      `the cluster in ${options.dataDir} was created ${isRoot ? 'without root; start it as its owner' : 'by root; start it with sudo'}, or choose another --data-dir`,
    );
  return isRoot ? options : { ...options, rootless: { cgroups: await findCgroupSource(env) } };
}

/** Detects `listenIpv6`. @throws UsageError if a machine that is a node itself has none */
function withListenIpv6(options: SavedOptions): SavedOptions {
  const { ipFamily = 'ipv4', runtime, listen, machine, machines } = options;
  if (ipFamily === 'ipv4' || runtime === 'hollow') return options;
  const address = machine?.address ?? machines?.self.address ?? addressesOf(listen)[0];
  const listenIpv6 = ipv6Beside(address, options.listenIpv6);
  if (machine !== undefined && listenIpv6 === undefined) throw missingIpv6(machine.address);
  return { ...options, listenIpv6 };
}

function withHostNode(options: SavedOptions): SavedOptions {
  const { hostNode, listen = ANY_ADDRESS, machine, machines } = options;
  return hostNode === true
    ? { ...options, listen, machine: identifyHost(listen, machine, machines?.self.address) }
    : options;
}

/** @param given includes the options of `readOthers` */
async function resolveGiven(
  given: ChosenOptions,
  { chosen, hostRuntime }: ClusterChoices,
  { dataDir, env }: CommandContext,
): Promise<ControlPlane> {
  const merged = await resolveOptions(dataDir, { ...given, launcher: launcherSettings(env) });
  validatePlatform(merged);
  const requested = withHostNode(merged);
  checkMachine(placeCluster(requested));
  const options = withListenIpv6(await withRootless(requested, env));
  const endpoint = chooseHostRuntime(hostRuntime, options.hostRuntime) !== undefined;
  validateOptions(options, { kv: chosen.kv !== undefined, endpoint, registryFlag: hostRuntime.registryFlag });
  // A saved pool is not checked again, so that the cluster also starts while its network is down.
  if ((chosen.loadBalancerPool ?? chosen.listen) === undefined) return describeCluster(options);
  return describeCluster({ ...options, loadBalancerPool: checkedPool(placeCluster(options), networksOf) });
}

/** The cluster that the flags ask for. Its runtime has not been contacted yet. @throws UsageError or RefusedError */
export async function resolveCluster(choices: ClusterChoices, context: CommandContext): Promise<ControlPlane> {
  const given = { ...choices.chosen, ...(await choices.readOthers?.()) };
  return await withChosenRuntime(given, async (options) => await resolveGiven(options, choices, context), context);
}

/** Contacts the host's runtime, if the cluster uses one, and finds out how to get images otherwise. */
export async function withRuntime(
  controlPlane: ControlPlane,
  request: HostRuntimeRequest,
  context: CommandContext,
): Promise<ControlPlane> {
  const options = savedOptionsOf(controlPlane);
  const choice = chooseHostRuntime(request, options.hostRuntime);
  if (choice === undefined)
    return reconfigure(controlPlane, { imageAdvice: await controlPlane.nodes.adviseOnImages?.(context) });
  const runDir = options.machine ? runDirOf(options.machine.name) : containerNetwork(options).runFolder;
  refuseOtherOwner({ runDir, dataDir: context.dataDir });
  return describeCluster({ ...options, hostRuntime: await checkHostRuntime(choice, runDir, context, options.cni) });
}

/** A machine that joins the control plane of a cluster with these options. */
export function joiningCluster(
  options: ClusterOptions,
  machine: NodeIdentity,
  hostRuntime: HostRuntime | undefined,
): ControlPlane {
  const runtime = hostRuntime && ({ runtime: 'remote', hostRuntime, egress: undefined } as const);
  return describeCluster(withListenIpv6({ ...options, runtime: 'containerd', ...runtime, machine }));
}

/**
 * Pods, Services and Nodes keep their addresses, so a cluster can only gain the ranges of a second family.
 * @throws UsageError if `controlPlane` changes a range of `before`
 */
export function withFixedRanges(before: ControlPlane, controlPlane: ControlPlane): ControlPlane {
  const [old = {}, now = {}]: readonly (AddressRanges | undefined)[] = [before, controlPlane].map(
    ({ nodes }) => nodes.joinNetwork,
  );
  const lost = findLostRange(old, now);
  if (lost !== undefined) throw fixedOptionError(controlPlane.options.dataDir, lost.flag, old[lost.option] ?? '');
  // The saved spelling stays, so that control-plane machines agree.
  return findLostRange(now, old) === undefined ? reconfigure(controlPlane, onlyRanges(before.options)) : controlPlane;
}
