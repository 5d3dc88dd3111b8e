import type { MemberInfo } from '../consensus.ts';
import type { PeerReport } from './discovery.ts';
import type { Message, MsgSnap } from '../raft/message.ts';

/** A member's ID and peer URLs. */
export interface Peer {
  readonly id: bigint;
  readonly peerUrls: readonly string[];
}

/** Callbacks for inbound messages, peer queries and connection events. */
export interface TransportHandlers {
  messages(messages: readonly Message[]): void;
  /** Called once each time a member becomes unreachable or messages to it may have been lost. */
  unreachable(id: bigint): void;
  /** Called when a connection to a member opens or reopens. */
  reachable(id: bigint): void;
  /** Receives a snapshot. Resolves when it is accepted, and rejects otherwise. */
  snapshot(message: MsgSnap, content: AsyncIterable<Uint8Array>): Promise<void>;
  /** Whether a member was removed from the cluster. The transport rejects its requests. */
  readonly isRemoved: (id: bigint) => boolean;
  /** Called when a peer reports that this member was removed. */
  removed(): void;
  /** Returns the local member list, which is served to joining members. */
  members(): readonly MemberInfo[];
  /** Returns the report that is served to members that start without a log. */
  report(): PeerReport;
}

/**
 * Carries Raft messages between members. Delivery is at most once, and in order between any two members. Known losses are
 * reported. The transport can also respond to a sender that is not in the peer list yet, because a new or long-absent member
 * learns of some members only from their messages.
 */
export interface Transport extends AsyncDisposable {
  start(handlers: TransportHandlers): Promise<void>;
  /** Sets the peer list, which excludes this member. Messages already queued for a removed peer are still sent. */
  setPeers(peers: readonly Peer[]): void;
  /** The monotonic time in milliseconds since which the member has been reachable; undefined if it is unreachable. */
  activeSince(id: bigint): number | undefined;
  /** Sends without blocking. Returns the messages that were dropped because a peer is disconnected or its queue is full. */
  send(messages: readonly Message[]): readonly Message[];
  /** Resolves when the receiver has accepted the snapshot. */
  sendSnapshot(
    message: MsgSnap,
    content: AsyncIterable<Uint8Array>,
    options: { readonly signal: AbortSignal },
  ): Promise<void>;
}
