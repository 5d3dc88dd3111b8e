import type { Clock, Logger } from '@naru/component';
import { emptyReport, type Discovery, type PeerReport } from '../peer/discovery.ts';
import { Admission, type Admitted, type Applicant } from './admission.ts';
import type { InitialMember } from './membership.ts';

/** How long a member with `--initial-cluster-state=existing` waits to be admitted. With `new` it waits indefinitely. */
export const JOIN_TIMEOUT_MS = 30_000;
/** The polling interval is this fraction of the time waited so far, clamped to the bounds. */
const POLL = { share: 0.02, minMs: 25, maxMs: 1000 };
/** How often an unchanged reason for waiting is logged again. */
const LOG_INTERVAL_MS = 10_000;

interface AwaitAdmissionOptions {
  readonly applicant: Applicant;
  readonly name: string;
  readonly initialCluster: readonly InitialMember[];
  readonly discovery: Discovery | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/**
 * Polls the peers until a member without a log is allowed to bootstrap or join.
 * @throws LostLogError; Error if the member cannot join; the signal's reason on abort
 */
export async function awaitAdmission(options: AwaitAdmissionOptions): Promise<Admitted> {
  const { applicant, initialCluster, discovery } = options;
  if (initialCluster.length === 1 && applicant.state === 'new') return { type: 'bootstrap', ids: applicant.ids };
  if (initialCluster.length === 1 || discovery === undefined)
    throw new Error(
      'cannot fetch cluster info from peer urls: the data directory has no log and there is no other member to ask; restore a backup',
    );
  // A member that expects an existing cluster must not count toward bootstrapping a new one.
  const serving = applicant.state === 'new' ? await discovery.serve(emptyReport(applicant.ids)) : undefined;
  try {
    return await poll(options, discovery);
  } finally {
    await serving?.[Symbol.asyncDispose]();
  }
}

async function poll(options: AwaitAdmissionOptions, discovery: Discovery): Promise<Admitted> {
  const { applicant, clock, logger, signal } = options;
  const admission = new Admission(applicant);
  const startedMs = clock.monotonic();
  let logged = { reason: '', atMs: 0 };
  for (let reports: readonly PeerReport[] = []; ;) {
    const peers = peersToAsk(options, reports);
    const answers = await Promise.all(peers.map(async (urls) => await discovery.fetchReport(urls, { signal })));
    signal.throwIfAborted();
    reports = answers.filter((each) => each !== undefined);
    const waitedMs = clock.monotonic() - startedMs;
    const verdict = admission.decide(reports, waitedMs);
    if (verdict.type !== 'wait') return verdict;
    const { reason } = verdict;
    const unreachable = peers.filter((_, i) => answers[i] === undefined).flat();
    if (applicant.state === 'existing' && waitedMs >= JOIN_TIMEOUT_MS)
      throw new Error(
        `cannot fetch cluster info from peer urls: the data directory has no log and the member timed out joining: ${reason}; unreachable: ${unreachable.join() || 'none'}`,
      );
    if (reason !== logged.reason || waitedMs - logged.atMs >= LOG_INTERVAL_MS) {
      logger[waitedMs < LOG_INTERVAL_MS ? 'info' : 'warn']({ reason, unreachable }, 'no log yet, waiting for peers');
      logged = { reason, atMs: waitedMs };
    }
    const pauseMs = Math.min(POLL.maxMs, Math.max(POLL.minMs, waitedMs * POLL.share));
    await clock.sleep(pauseMs, { signal }).catch(() => signal.throwIfAborted());
  }
}

/** The URLs of the other initial members, and of members that were added since. */
function peersToAsk(options: AwaitAdmissionOptions, reports: readonly PeerReport[]): readonly (readonly string[])[] {
  const { name, initialCluster } = options;
  const peers = initialCluster.filter((each) => each.name !== name).map(({ peerUrls }) => peerUrls);
  const known = new Set(initialCluster.flatMap(({ peerUrls }) => peerUrls));
  for (const { peerUrls } of reports.flatMap(({ members }) => members)) {
    if (peerUrls.some((url) => known.has(url))) continue;
    for (const url of peerUrls) known.add(url);
    peers.push(peerUrls);
  }
  return peers;
}
