/** Collects the inputs of `decide` from the other control-plane machines and the store's members. */
import type { Member } from '@naru/etcd';
import type { HealthProbe } from '../../health/health-probe.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import type { MachineReport, Observation, StoreMark } from '../../spec/agreement.ts';
import type { ListedMachine } from '../../spec/machines.ts';
import { monitoringPortOf, REPORT_PATH } from '../../spec/ports.ts';
import { parseReport } from '../../state/agreement-file.ts';
import type { StoreAdmin, StoreState } from '../../store/store-admin.ts';
import type { StoreStatus } from '../../store/store-status.ts';

export type PeerProbe = Pick<HealthProbe, 'fetch'> & { readonly store: Pick<StoreAdmin, 'state' | 'knownMembers'> };

/** The machines of a control plane share an external etcd, whatever happens to it. */
const EXTERNAL: StoreMark = { id: 'etcd', revision: 0 };

/** Undefined if the machine does not respond. */
async function fetchReport(machine: ListedMachine, probe: PeerProbe): Promise<MachineReport | undefined> {
  try {
    const { statusCode, text } = await probe.fetch(
      `https://${machine.address}:${monitoringPortOf(machine.server)}${REPORT_PATH}`,
    );
    return statusCode === 200 ? parseReport(text) : undefined;
  } catch {
    return undefined;
  }
}

/** A learner may not have received the store's data yet, so its revision means nothing. */
function storeOf(
  members: readonly { readonly name: string }[],
  statuses: readonly StoreStatus[],
): StoreMark | undefined {
  const status = statuses.find(({ member, isLearner }) => !isLearner && members.some(({ name }) => name === member));
  return status && { id: status.clusterId.toString(16), revision: status.revision };
}

/** Without a quorum, the view of one member has to do. Another machine's is better, since it may know of a removal. */
async function membersOf({ members, statuses }: StoreState, probe: PeerProbe): Promise<readonly Member[] | undefined> {
  const remotest = statuses.at(-1);
  return members ?? (remotest && (await probe.store.knownMembers(remotest.member).catch(() => undefined)));
}

export async function observePeers(
  { etcd, members, options }: ControlPlane,
  peers: readonly ListedMachine[],
  probe: PeerProbe,
): Promise<Observation> {
  const [state, ...reports] = await Promise.all([
    etcd === undefined ? probe.store.state() : undefined,
    ...peers.map(async (each) => await fetchReport(each, probe)),
  ]);
  const answers = new Map<string, MachineReport>();
  for (const [i, peer] of peers.entries()) {
    // The members of a former machine may have the names of present ones.
    const isListed = options.machines?.others.includes(peer) === true;
    const store = (isListed ? storeOf(peer.members, state?.statuses ?? []) : undefined) ?? reports[i]?.store;
    if ((reports[i] ?? store) !== undefined) answers.set(peer.address, { ...reports[i], store });
  }
  const silent = peers.filter((_, i) => reports[i] === undefined).map(({ address }) => address);
  if (state === undefined) return { answers, silent, ownStore: EXTERNAL, hasLeader: true };
  const voters = (await membersOf(state, probe))
    ?.filter(({ isLearner }) => !isLearner)
    .flatMap(({ peerUrls }) => peerUrls.map((url) => new URL(url).hostname));
  const hasLeader = state.statuses.some((each) => each.hasLeader);
  return { answers, silent, ownStore: storeOf(members, state.statuses), hasLeader, voters };
}
