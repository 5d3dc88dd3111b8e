/**
 * Compacts the store's history, as upstream's apiserver does: every interval the revision of one interval ago. All servers of
 * a cluster run it; a transaction on one key lets one of them win each round. A full store refuses that transaction,
 * and only compaction frees the space of deleted objects, so a full store is compacted without it, and at once.
 */
import type { Clock, Logger } from '@naru/component';
import { isEtcdError } from '@naru/etcd';
import type { EtcdClient } from '@naru/etcd-client';

const compactKey = Buffer.from('compact_rev_key');

/** How often the store is asked whether it is full. */
export const ALARM_POLL_MS = 5000;
/** The history that a full store keeps: time for the watches of all API servers to receive it. */
export const FULL_RETENTION_MS = 2000;

interface CompactorOptions {
  readonly client: Pick<EtcdClient, 'compact' | 'status' | 'txn'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** `--etcd-compaction-interval`; 0: never. */
  readonly intervalMs: number;
}

export async function runCompactor(options: CompactorOptions, signal: AbortSignal): Promise<void> {
  if (options.intervalMs > 0)
    await Promise.all([compactPeriodically(options, signal), compactWhileFull(options, signal)]);
}

async function compactPeriodically(options: CompactorOptions, signal: AbortSignal): Promise<void> {
  const { client, clock, logger, intervalMs } = options;
  let time = 0;
  let revision = 0;
  while (!signal.aborted) {
    try {
      await clock.sleep(intervalMs, { signal });
      [time, revision] = await compactOnce(client, time, revision);
    } catch (error) {
      if (signal.aborted) return;
      logger.warn({ err: error }, 'compaction failed');
    }
  }
}

/** One round: the server whose time is the key's compacts `revision`. Returns the next round's time and revision. */
async function compactOnce(
  client: CompactorOptions['client'],
  time: number,
  revision: number,
): Promise<[number, number]> {
  const response = await client.txn({
    compare: [{ target: 'VERSION', version: time, result: 'EQUAL', key: compactKey }],
    success: [{ requestPut: { key: compactKey, value: Buffer.from(String(revision)) } }],
    failure: [{ requestRange: { key: compactKey } }],
  });
  const current = response.header.revision;
  if (!response.succeeded) {
    const [first] = response.responses;
    const version = first !== undefined && 'responseRange' in first ? (first.responseRange.kvs[0]?.version ?? 0) : 0;
    return [version, current];
  }
  if (revision > 0) await compact(client, revision);
  return [time + 1, current];
}

/** While the NOSPACE alarm is raised, compacts the revision of the previous poll. */
async function compactWhileFull({ client, clock, logger }: CompactorOptions, signal: AbortSignal): Promise<void> {
  /** The revision at the previous poll; undefined unless the store was full then. */
  let seen: number | undefined;
  let compacted: number | undefined;
  while (!signal.aborted) {
    try {
      await clock.sleep(seen === undefined ? ALARM_POLL_MS : FULL_RETENTION_MS, { signal });
      const { header, errors } = await client.status({ signal });
      const previous = seen;
      seen = errors.some((each) => each.includes('alarm:NOSPACE')) ? header.revision : undefined;
      if (seen === undefined) continue;
      if (previous === undefined) logger.error('the store is full: delete objects to make room');
      else if (previous !== compacted) {
        await compact(client, previous, signal);
        compacted = previous;
      }
    } catch (error) {
      if (signal.aborted) return;
      // Others report a store that is down.
      logger[seen === undefined ? 'debug' : 'warn']({ err: error }, 'failed to compact the full store');
    }
  }
}

/** A revision that is compacted already is no error: other servers compact too. */
async function compact(client: CompactorOptions['client'], revision: number, signal?: AbortSignal): Promise<void> {
  try {
    await client.compact({ revision }, { signal });
  } catch (error) {
    if (!isEtcdError(error, 'compacted')) throw error;
  }
}
