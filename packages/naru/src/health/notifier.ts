/** --notify: posts each fault and warning when it appears, and when it ends. */
import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '@naru/component';
import { readNotifications, saveNotifications, type Notifications } from '../state/notifications-file.ts';
import { headlineOf, identityOf, SHOWN_MAX, type Finding } from './finding.ts';
import { MESSAGE_BYTES_MAX } from './webhook.ts';

const CHECK_INTERVAL_MS = 60_000;
/**
 * A problem has ended once this many checks in a row lack it, like Prometheus' `keep_firing_for`. kube-prometheus looks back
 * 5 minutes for a crash loop, but a container can run for 10 minutes before the kubelet resets its backoff.
 */
const CHECKS_TO_END = { fault: 5, warning: 10 } as const;
const ITEM_LENGTH_MAX = 500;
/** Beyond this, the oldest items are dropped. */
const UNSENT_MAX = 200;

interface NotifierOptions {
  readonly dataDir: string;
  readonly url: string;
  /** The first line of each message. */
  readonly title: string;
  readonly clock: Pick<Clock, 'sleep'>;
  readonly findings: () => Promise<readonly Finding[]>;
  /** @returns why the post failed */
  readonly post: (text: string) => Promise<string | undefined>;
  readonly print: (line: string) => void;
}

type Problem = Notifications['open'][number];

const keyOf = ({ level, id }: Pick<Problem, 'level' | 'id'>): string => `${level} ${id}`;

/** Keeps one check from flooding the receiver. */
const limited = (items: readonly string[], rest: string): readonly string[] =>
  items.length > 2 * SHOWN_MAX ? [...items.slice(0, SHOWN_MAX), `and ${items.length - SHOWN_MAX} more ${rest}`] : items;

/** Compares each check with the earlier ones. */
class Tracker {
  /** The keys of the last check. */
  #last: ReadonlySet<string> = new Set();
  /** By key, the checks in a row that have lacked an open problem. */
  readonly #misses = new Map<string, number>();

  advance(state: Notifications, findings: readonly Finding[]): Notifications {
    const now = new Map<string, { readonly problem: Problem; readonly text: string }>();
    for (const each of findings.flatMap((finding) => finding.parts ?? finding)) {
      if (each.level === 'note') continue;
      const problem = { level: each.level, id: identityOf(each), headline: headlineOf(each).slice(0, ITEM_LENGTH_MAX) };
      now.set(keyOf(problem), { problem, text: `${each.level}: ${each.text.replace(/^warning: /u, '')}` });
    }
    // A problem must last for two checks, so that a restart or an election posts nothing.
    const known = new Set(state.open.map(keyOf));
    const begun = [...now].flatMap(([key, found]) => (this.#last.has(key) && !known.has(key) ? found : []));
    this.#last = new Set(now.keys());
    const isComplete = !findings.some(({ hidesOthers }) => hidesOthers);
    const { open = [], ended = [] } = Object.groupBy(state.open, (problem) => {
      const key = keyOf(problem);
      // A warning that has become a fault has not ended.
      const lasts = !isComplete || now.has(key) || now.has(keyOf({ ...problem, level: 'fault' }));
      const misses = lasts ? 0 : (this.#misses.get(key) ?? 0) + 1;
      const hasEnded = misses >= CHECKS_TO_END[problem.level];
      if (hasEnded) this.#misses.delete(key);
      else this.#misses.set(key, misses);
      return hasEnded ? 'ended' : 'open';
    });
    const faultsFirst = begun.toSorted((a, b) => a.problem.level.localeCompare(b.problem.level, 'en'));
    const items = [
      ...limited(
        faultsFirst.map(({ text }) => text.slice(0, ITEM_LENGTH_MAX)),
        'new problems',
      ),
      ...limited(
        ended.map(({ headline }) => `resolved: ${headline}`),
        'resolved problems',
      ),
    ];
    const unsent = [...state.unsent, ...items].slice(-UNSENT_MAX);
    return { ...state, open: [...open, ...begun.map(({ problem }) => problem)], unsent };
  }
}

/** Runs until the signal aborts, and never throws. A message that the receiver does not accept is retried after each check. */
export async function followFindings(options: NotifierOptions, signal: AbortSignal): Promise<void> {
  const { dataDir, url, title, clock, findings, post, print } = options;
  let saved = await readNotifications(dataDir, url);
  // The first message proves the URL.
  let state = saved ?? { url, open: [], unsent: ['Faults and warnings will be posted here.'] };
  const save = async (): Promise<void> => {
    if (isDeepStrictEqual(saved, state)) return;
    // A full disk must be posted too, so the state in memory counts.
    saved = await saveNotifications(dataDir, state).then(
      () => state,
      () => saved,
    );
  };
  const tracker = new Tracker();
  while (!signal.aborted) {
    await save();
    while (state.unsent.length > 0 && !signal.aborted) {
      const lines = [title, ...state.unsent];
      const tooMany = lines.findIndex(
        (_, i) => Buffer.byteLength(lines.slice(0, i + 1).join('\n')) > MESSAGE_BYTES_MAX,
      );
      const unsent = lines.splice(tooMany < 0 ? lines.length : Math.max(2, tooMany));
      const failure = await post(lines.join('\n'));
      if (failure !== undefined && signal.aborted) return;
      if (failure !== undefined && failure !== state.failure) print(describeFailure(failure));
      state = { ...state, failure, ...(failure === undefined && { unsent }) };
      await save();
      if (failure !== undefined) break;
    }
    await clock.sleep(CHECK_INTERVAL_MS, { signal }).catch(() => undefined);
    const found = signal.aborted ? [] : await findings();
    // A cluster that is stopping has no problems.
    if (!signal.aborted) state = tracker.advance(state, found);
  }
}

const describeFailure = (failure: string): string =>
  `warning: cannot post to the URL of --notify (${failure}); naru retries every minute`;

/** A warning while the receiver does not accept messages. It is not posted. */
export async function describeNotifier(dataDir: string, url: string | undefined): Promise<readonly Finding[]> {
  const { failure } = (url === undefined ? undefined : await readNotifications(dataDir, url)) ?? {};
  return failure === undefined ? [] : [{ level: 'warning', text: describeFailure(failure), parts: [] }];
}
