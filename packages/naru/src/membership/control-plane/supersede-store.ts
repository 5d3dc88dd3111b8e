/** Handles the other control-plane machines when a restore replaces their store. */
import { connect } from 'node:tls';
import { connects, timeoutSignal } from '@naru/component';
import { RefusedError } from '../../base/errors.ts';
import { addressesOf } from '../../host/host-addresses.ts';
import type { StoreMark } from '../../spec/agreement.ts';
import type { ListedMachine } from '../../spec/machines.ts';
import { ANY_ADDRESS } from '../../spec/ports.ts';
import { remoteMembers } from '../../spec/store-members.ts';
import { saveAgreement } from '../../state/agreement-file.ts';
import { listNames } from '../../store/store-advice.ts';

const CONNECT_TIMEOUT_MS = 2000;
/** How long a restored machine warns of the earlier store's machines. Their addresses may have new owners by then. */
const FORMER_MS = 30 * 86_400_000;

/** Whether the URL is served with a certificate from one of these CAs. That needs no credentials or quorum. */
async function isServed(url: string, ca: readonly string[]): Promise<boolean> {
  const { hostname: host, port } = new URL(url);
  const socket = connect({ host, port: Number(port), ca: [...ca], allowPartialTrustChain: true });
  return await connects(socket, { event: 'secureConnect', signal: timeoutSignal(CONNECT_TIMEOUT_MS) });
}

/** The distinct machines, without this host. */
export function otherMachines(machines: readonly ListedMachine[]): readonly ListedMachine[] {
  const own = addressesOf(ANY_ADDRESS);
  return [...new Map(machines.map((each) => [each.address, each])).values()].filter(
    ({ address }) => !own.includes(address),
  );
}

/** @throws RefusedError if one of the machines runs an API server or a store member of the cluster with these CAs */
export async function refuseWhileServed(machines: readonly ListedMachine[], ca: readonly string[]): Promise<void> {
  const serves = async (machine: ListedMachine): Promise<boolean> => {
    const urls = [machine.server, ...remoteMembers(machine).map(({ clientUrl }) => clientUrl)];
    return (await Promise.all(urls.map(async (url) => await isServed(url, ca)))).includes(true);
  };
  const answers = await Promise.all(machines.map(serves));
  const names = machines.filter((_, i) => answers[i]).map(({ name, address }) => `${name} (${address})`);
  if (names.length > 0)
    throw new RefusedError(
      `${listNames(names)} still ${names.length === 1 ? 'serves' : 'serve'} this cluster, and a restore would split it in two. No data was changed.\n` +
        'Run `naru down --data-dir DIR` there first. A single lost machine needs no restore: remove it, and join it again. ' +
        'To restore anyway, add --force.',
    );
}

/** Begins the record of a restored machine. It tells the earlier store's machines, when they ask, that theirs is superseded. */
export async function recordSupersession(
  dataDir: string,
  store: StoreMark | undefined,
  machines: readonly ListedMachine[],
): Promise<void> {
  const former = machines.length === 0 ? undefined : { untilMs: Date.now() + FORMER_MS, machines };
  await saveAgreement(dataDir, { store, former });
}
