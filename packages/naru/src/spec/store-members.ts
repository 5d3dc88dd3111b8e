/** The names and URLs of the built-in store's members. Pure. */
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import type { ListedMember, ListedMachine } from './machines.ts';
import type { ClusterOptions } from './options.ts';
import { portOffsets } from './ports.ts';

export interface StoreMember {
  readonly name: string;
  /** The URL at which this machine reaches the member. */
  readonly clientUrl: string;
  /** Default: `clientUrl`. */
  readonly advertiseClientUrl?: string;
  readonly peerUrl: string;
  /** The peer URL that the member had while it was reachable only on its own machine. */
  readonly loopbackPeerUrl?: string;
  /** Comma-separated, like `listenPeerUrl`. */
  readonly listenClientUrl: string;
  readonly listenPeerUrl: string;
  /** Serves /health and /metrics without TLS. */
  readonly metricsUrl?: string;
}

/** A member that is reached at one address. */
export function memberAt(host: string, { name, port }: ListedMember): StoreMember {
  const [clientUrl, peerUrl] = [`https://${host}:${port}`, `https://${host}:${port + 1}`];
  return { name, clientUrl, listenClientUrl: clientUrl, peerUrl, listenPeerUrl: peerUrl };
}

/** The members of another machine. */
export const remoteMembers = ({ address, members }: ListedMachine): readonly StoreMember[] =>
  members.map((member) => memberAt(address, member));

/** The members of this machine, which listen both on loopback and on its address. */
export function exposedMembers({ address, members }: ListedMachine): readonly StoreMember[] {
  return members.map((member) => {
    const [local, exposed] = [memberAt(LOOPBACK, member), memberAt(address, member)];
    return {
      ...local,
      advertiseClientUrl: exposed.clientUrl,
      peerUrl: exposed.peerUrl,
      loopbackPeerUrl: local.peerUrl,
      listenClientUrl: `${local.clientUrl},${exposed.clientUrl}`,
      listenPeerUrl: `${local.peerUrl},${exposed.peerUrl}`,
    };
  });
}

/** The store members with which a cluster starts. */
export function initialMembers({ etcd, kv, portBase }: ClusterOptions): readonly ListedMember[] {
  const member = (i: number): ListedMember => ({ name: `kv-${i + 1}`, port: portBase + portOffsets.kv + 2 * i });
  return Array.from({ length: etcd === undefined ? kv : 0 }, (_, i) => member(i));
}
