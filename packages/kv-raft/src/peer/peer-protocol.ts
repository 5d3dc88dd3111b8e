/*
 * Members communicate over HTTP/1.1, optionally with mutual TLS. Each sends its Raft messages on one long-lived request per peer.
 *
 *   POST /raft/stream      request:  frame*, chunked and endless; a frame of length 0 is a ping
 *                          response: 200 immediately, then one byte in reply to each ping
 *   POST /raft/snapshot    request:  frame (a MsgSnap), then the snapshot's bytes
 *                          response: 204 when the snapshot is on the receiver's disk
 *
 *   GET /members           response: the members as JSON, and the cluster ID as a header
 *   GET /members/report    response: a PeerReport as JSON, for a member without a log. A member
 *                          that waits to bootstrap serves only this route, and returns 503 on the others
 *   GET /members/hashkv?revision=R    response: the hash of the keys at R as JSON; 400 with etcd's error otherwise
 *
 * The first two carry the headers below. 400: malformed; 409: the receiver is another member; 410: the sender was removed;
 * 412: another cluster.
 */
export const STREAM_PATH = '/raft/stream';
export const SNAPSHOT_PATH = '/raft/snapshot';
export const MEMBERS_PATH = '/members';
export const REPORT_PATH = '/members/report';
export const HASH_PATH = '/members/hashkv';
export const CLUSTER_HEADER = 'x-etcd-cluster-id';
export const FROM_HEADER = 'x-server-from';
export const TO_HEADER = 'x-raft-to';
/** The sender's peer URLs, comma-separated. They let the receiver respond to a member whose URLs it does not know yet. */
export const PEER_URLS_HEADER = 'x-peerurls';

/** Interval between pings. They are sent even on a busy stream, because only pings get a response on the same connection. */
export const KEEPALIVE_INTERVAL_MS = 2000;
/** Either side closes a stream after receiving nothing for this long. */
export const KEEPALIVE_TIMEOUT_MS = 5000;

/**
 * Idle timeout for the sender of a snapshot. The receiver responds only after syncing the snapshot to disk, which may be slow.
 * TCP keepalive detects a dead host sooner.
 */
export const SNAPSHOT_IDLE_TIMEOUT_MS = 60_000;

export function idText(id: bigint): string {
  return id.toString(16);
}
