/** Keeps a server that has fallen behind the store off the port that it shares with others, since it can answer no read. */
import type { Clock, Logger } from '@naru/component';
import type { StoreFeed } from '../cache/store-feed.ts';
import type { ObjectStore } from '../storage/object-store.ts';
import type { Listeners } from './listeners.ts';

const CHECK_INTERVAL_MS = 1000;

interface PortSharingOptions {
  readonly listeners: Listeners;
  readonly feed: StoreFeed;
  readonly store: Pick<ObjectStore, 'seenRevision'>;
  /** Sends the clients to the other servers. */
  readonly dismissClients: () => void;
  readonly onResume: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The last server on a port stays, because its clients are better off waiting than refused. Runs until the signal aborts. */
export async function leavePortWhileBehind(options: PortSharingOptions, signal: AbortSignal): Promise<void> {
  const { listeners, clock, logger } = options;
  for (;;) {
    await clock.sleep(CHECK_INTERVAL_MS, { signal }).catch(() => undefined);
    const mustLeave = !signal.aborted && !(await isCurrent(options)) && (await listeners.hasOtherServer());
    if (signal.aborted) return;
    if (mustLeave === listeners.isSuspended) continue;
    if (mustLeave) {
      logger.warn('the caches are behind the store, so this server takes no connections');
      listeners.suspend();
      options.dismissClients();
    } else
      await listeners.resume().then(
        () => {
          logger.info('taking connections again');
          options.onResume();
        },
        (error: unknown) => logger.error({ err: error }, 'failed to listen again'),
      );
  }
}

/** Whether a consistent read would succeed. A server without clients does not see the store's revision unless it asks. */
async function isCurrent({ feed, listeners, store }: PortSharingOptions): Promise<boolean> {
  if (!feed.synced) return false;
  try {
    await feed.waitFor(listeners.isSuspended ? await feed.storeRevision() : store.seenRevision);
    return true;
  } catch {
    return false;
  }
}
