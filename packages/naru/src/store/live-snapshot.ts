/** Streams a snapshot from a running store, either kv-raft or etcd. */
import { createHash } from 'node:crypto';
import { messageOf, resolves, splitLines, timeoutSignal } from '@naru/component';
import { request, type Dispatcher } from 'undici';
import { RefusedError } from '../base/errors.ts';
import type { MemberEndpoint } from './store-admin.ts';

/** Longer than a leader election takes. */
const PROBE_TIMEOUT_MS = 5000;
const CHECKSUM_BYTES = 32;

export interface LiveMember extends MemberEndpoint {
  /** The member has served a linearizable read, so it has applied every previously acknowledged write. */
  readonly isUpToDate: boolean;
  readonly isCorrupt: boolean;
  readonly revision: number;
}

interface Status {
  readonly header: { readonly member_id: string; readonly revision?: string };
  readonly errors?: readonly string[];
}

/** Receives a snapshot's size before its first byte is used, and throws RefusedError to cancel it. */
export type CheckSize = (bytes: number) => Promise<void>;

interface SnapshotMessage {
  readonly result?: { readonly blob?: string; readonly remaining_bytes?: string };
}

async function post(
  url: string,
  body: object,
  options: { readonly dispatcher: Dispatcher; readonly signal: AbortSignal },
): Promise<Dispatcher.ResponseData['body']> {
  const response = await request(url, { method: 'POST', body: JSON.stringify(body), ...options });
  if (response.statusCode !== 200)
    throw new Error(`status ${response.statusCode}: ${(await response.body.text()).trim()}`);
  return response.body;
}

async function probe(member: MemberEndpoint, dispatcher: Dispatcher): Promise<LiveMember> {
  const ask = async (path: string, body: object): Promise<unknown> => {
    const signal = timeoutSignal(PROBE_TIMEOUT_MS);
    return await (await post(`${member.url}/v3/${path}`, body, { dispatcher, signal })).json();
  };
  const [status, isUpToDate] = await Promise.all([
    ask('maintenance/status', {}),
    resolves(ask('kv/range', { key: 'AA==', count_only: true })),
  ]);
  const { header, errors = [] } = status as Status;
  const isCorrupt = errors.some((each) => each.includes(`memberID:${header.member_id} `) && each.includes('CORRUPT'));
  return { ...member, isUpToDate, isCorrupt, revision: Number(header.revision ?? 0) };
}

/** Ranks the reachable members, best backup source first, and lists the errors of the unreachable ones. */
export async function rankMembers(
  members: readonly MemberEndpoint[],
  dispatcher: Dispatcher,
): Promise<{ readonly live: readonly LiveMember[]; readonly failures: readonly string[] }> {
  const results = await Promise.allSettled(members.map(async (member) => await probe(member, dispatcher)));
  const live = results
    .flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []))
    .toSorted(
      (a, b) =>
        Number(a.isCorrupt) - Number(b.isCorrupt) ||
        Number(b.isUpToDate) - Number(a.isUpToDate) ||
        b.revision - a.revision,
    );
  const failures = results.flatMap((each, i) =>
    each.status === 'rejected' ? [`${members[i]?.name}: ${messageOf(each.reason)}`] : [],
  );
  return { live, failures };
}

/**
 * Opens a snapshot stream from the first member that accepts the request.
 * @throws RefusedError if none does. Reading `content` throws it too if the stream is incomplete.
 */
export async function openSnapshot(
  members: readonly LiveMember[],
  {
    checkSize,
    ...options
  }: { readonly dispatcher: Dispatcher; readonly signal: AbortSignal; readonly checkSize?: CheckSize | undefined },
): Promise<{ readonly member: LiveMember; readonly content: AsyncIterable<Buffer> }> {
  const failures: string[] = [];
  for (const member of members)
    try {
      const body = await post(`${member.url}/v3/maintenance/snapshot`, {}, options);
      return { member, content: verified(member, body, checkSize) };
    } catch (error) {
      failures.push(`${member.name}: ${messageOf(error)}`);
    }
  throw new RefusedError(['failed to get a snapshot from any store member', ...failures].join('\n'));
}

/** The last line, which may be an error, can lack its newline. */
async function* terminated(body: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  yield* body;
  yield Buffer.from('\n');
}

/** Decodes the JSON gateway's snapshot stream and verifies its trailing SHA-256 checksum. */
async function* verified(
  { name }: MemberEndpoint,
  body: AsyncIterable<Buffer>,
  checkSize: CheckSize | undefined,
): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  let tail = Buffer.alloc(0);
  try {
    for await (const line of splitLines(terminated(body), Infinity)) {
      const { result } = JSON.parse(line) as SnapshotMessage;
      if (result === undefined) throw new Error(line);
      const piece = Buffer.from(result.blob ?? '', 'base64');
      if (tail.length === 0) await checkSize?.(piece.length + Number(result.remaining_bytes ?? 0));
      const unhashed = Buffer.concat([tail, piece]);
      hash.update(unhashed.subarray(0, -CHECKSUM_BYTES));
      tail = unhashed.subarray(-CHECKSUM_BYTES);
      yield piece;
    }
    if (!hash.digest().equals(tail)) throw new Error('checksum mismatch');
  } catch (cause) {
    if (cause instanceof RefusedError) throw cause;
    throw new RefusedError(`the snapshot from ${name} is incomplete: ${messageOf(cause)}`, { cause });
  }
}
