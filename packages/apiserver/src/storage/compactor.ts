/**
 * Compacts the store's history like upstream's API server: each interval, up to the revision of the previous one. All API servers
 * run this, and a transaction on one key picks a winner per round. A full store rejects that transaction, yet only compaction
 * frees the space of deleted objects. A full store is therefore compacted immediately, without the transaction.
 */
import type { Clock, Logger } from '@naru/component';
import { isEtcdError } from '@naru/etcd';
import type { EtcdClient } from '@naru/etcd-client';

const compactKey = Buffer.from('compact_rev_key');

/** Interval between polls for the store's NOSPACE alarm. */
export const ALARM_POLL_MS = 5000;
/** History retained when a full store is compacted, so that the watches of all API servers can catch up. */
export const FULL_RETENTION_MS = 2000;

interface CompactorOptions {
  readonly client: Pick<EtcdClient, 'compact' | 'status' | 'txn'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** `--etcd-compaction-interval`; 0 disables compaction. */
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

/**
 * Runs one round. This server compacts `revision` only if its logical `time` equals the version of the compaction key. Returns
 * the time and revision for the next round.
 */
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
      // An unreachable store is already logged elsewhere.
      logger[seen === undefined ? 'debug' : 'warn']({ err: error }, 'failed to compact the full store');
    }
  }
}

/** Ignores an already compacted revision, because other API servers compact too. */
export async function compact(
  client: CompactorOptions['client'],
  revision: number,
  signal?: AbortSignal,
): Promise<void> {
  try {
    await client.compact({ revision }, { signal });
  } catch (error) {
    if (!isEtcdError(error, 'compacted')) throw error;
  }
}
