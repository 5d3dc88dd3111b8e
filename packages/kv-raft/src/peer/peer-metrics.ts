import { PlainHistogram, registerPlainHistograms, registerPlainValues, type Registry } from '@naru/component';
import { idText } from './peer-protocol.ts';

/** Histogram bucket bounds in seconds, as in etcd: doubling from 0.1 ms to 3.3 s. */
const ROUND_TRIP_BUCKETS = Array.from({ length: 16 }, (_, i) => 0.0001 * 2 ** i);

/** The traffic between this member and one peer. */
export class PeerStats {
  sentBytes = 0;
  receivedBytes = 0;
  sentFailures = 0;
  readonly roundTrips = new PlainHistogram(ROUND_TRIP_BUCKETS);
}

/** Exports the statistics of the current peers, by etcd's names. */
export function registerPeerMetrics(registry: Registry, peers: () => ReadonlyMap<bigint, PeerStats>): void {
  for (const [name, label, field, help] of [
    ['etcd_network_peer_sent_bytes_total', 'To', 'sentBytes', 'Bytes sent to a peer.'],
    ['etcd_network_peer_received_bytes_total', 'From', 'receivedBytes', 'Bytes received from a peer.'],
    ['etcd_network_peer_sent_failures_total', 'To', 'sentFailures', 'Messages that could not be sent to a peer.'],
  ] as const)
    registerPlainValues(registry, { name, help, type: 'counter' }, () =>
      Array.from(peers(), ([id, stats]) => [{ [label]: idText(id) }, stats[field]]),
    );
  registerPlainHistograms(
    registry,
    { name: 'etcd_network_peer_round_trip_time_seconds', help: 'Time until a peer answers a ping.' },
    () => Array.from(peers(), ([id, { roundTrips }]) => [{ To: idText(id) }, roundTrips]),
  );
}
