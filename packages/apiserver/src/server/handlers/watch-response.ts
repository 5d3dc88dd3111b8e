/** Streams watch responses. */
import { apiVersionOf, isStatusError, type Resource } from '@naru/api';
import type { Clock, LongWork } from '@naru/component';
import type { BodyWriter, HttpResponse } from '@naru/component/http2';
import { isWebSocketRequest } from '@naru/component/web-socket';
import { CacheWatcher, type CacheWatcherOptions } from '../../cache/cache-watcher.ts';
import { ConvertingWatcher } from '../../cache/converting-watcher.ts';
import { encodeControlFrame, type FrameEncoder } from '../../cache/cache-event.ts';
import type { CachedObject } from '../../cache/cached-object.ts';
import type { WatchCache } from '../../cache/watch-cache.ts';
import type { WatchScope } from '../../cache/watcher-index.ts';
import type { SlowClients } from './slow-clients.ts';
import type { CacheReads } from './cache-reads.ts';
import { predicateOf, scopeOf, type ListOptions } from './list-options.ts';
import type { ObjectConverter } from '../negotiation/object-converter.ts';
import { acceptWatchSocket } from './watch-socket.ts';

/** How long a client may take to read the rest of an ended watch before it is disconnected. */
const UNREAD_END_MS = 10_000;
/** The same at shutdown, which waits for upgraded connections. */
const UNREAD_SHUTDOWN_MS = 5000;

interface WatchRequestOptions {
  readonly work: LongWork;
  readonly cache: WatchCache;
  readonly slowClients: SlowClients;
  /** Converts cached objects to the watched version. */
  readonly converter?: ObjectConverter | undefined;
  readonly resource: Resource;
  /** The apiVersion of PartialObjectMetadata, if the client requested that. Bookmarks then have that kind too. */
  readonly metadataVersion: string | undefined;
  readonly namespace: string;
  /** The name of the single object to watch; '' for all. */
  readonly name: string;
  readonly options: ListOptions;
  readonly triggerFields: readonly string[];
  readonly encoder: FrameEncoder | undefined;
  readonly onEvent: () => void;
  readonly contentType: string;
  /** `--min-request-timeout`. A watch without timeoutSeconds lasts between this and twice this. */
  readonly minRequestTimeoutMs: number;
  readonly random: () => number;
  readonly clock: Clock;
  /** Aborts at server shutdown, which ends the watch. */
  readonly shutdown: AbortSignal;
}

/** Starts a watch and resolves once its initial objects or missed events are written. The watch then continues in the background. */
export async function serveWatch(
  response: HttpResponse,
  reads: CacheReads,
  request: WatchRequestOptions,
): Promise<void> {
  const { cache, namespace, options, clock, shutdown } = request;
  const { resourceVersion, sendInitialEvents } = options;
  // With an unset or zero resourceVersion, a watch starts with the existing objects, unless sendInitialEvents is false.
  const wantsInitial = sendInitialEvents ?? (resourceVersion === undefined || resourceVersion === 0);
  const startsNow = wantsInitial || resourceVersion === undefined || resourceVersion === 0;
  await (startsNow ? reads.waitFor(resourceVersion) : reads.checkWatchStart(resourceVersion));
  if (response.destroyed) return;
  const output = openOutput(response, request.contentType);

  const scope: WatchScope =
    request.name === '' ? scopeOf(options, namespace, request.triggerFields) : { namespace, name: request.name };
  const selects = predicateOf(options, request.name);
  const matches =
    scope.trigger === undefined || namespace === ''
      ? selects
      : (object: CachedObject): boolean => object.namespace === namespace && (selects?.(object) ?? true);
  const timeoutMs =
    options.timeoutSeconds !== undefined && options.timeoutSeconds > 0
      ? options.timeoutSeconds * 1000
      : request.minRequestTimeoutMs * (1 + request.random());
  const { converter } = request;
  const watcherOptions: CacheWatcherOptions = {
    output,
    matches,
    backlogLimit: request.slowClients,
    encoder: request.encoder,
    onEvent: request.onEvent,
    bookmark: options.allowWatchBookmarks ? bookmarkEncoder(request) : undefined,
    onEnd: () => {
      cancelTimeout();
      shutdown.removeEventListener('abort', onShutdown);
      remove?.();
      // Disconnect a client that does not read the end of the response.
      if (!response.closed)
        response.once(
          'close',
          clock.after(shutdown.aborted ? UNREAD_SHUTDOWN_MS : UNREAD_END_MS, () => response.destroy()),
        );
    },
  };
  const watcher =
    converter === undefined
      ? new CacheWatcher(watcherOptions)
      : new ConvertingWatcher({ ...watcherOptions, convert: async (event) => await converter.event(event) });
  const onShutdown = (): void => watcher.end();
  const cancelTimeout = clock.after(timeoutMs, () => watcher.end());
  shutdown.addEventListener('abort', onShutdown);
  let remove: (() => void) | undefined;
  try {
    const revision = startsNow ? reads.revision : (resourceVersion ?? 0);
    const page = { ...scope, limit: 0, matches: converter === undefined ? matches : undefined };
    const initial = wantsInitial ? cache.page(page).objects : undefined;
    const started = cache.watch(watcher, scope, revision);
    ({ remove } = started);
    if (initial !== undefined) {
      using _tracked = request.slowClients.trackList(response, cache, initial);
      const converted = (await converter?.objects(initial))?.filter((each) => matches?.(each) ?? true);
      await request.work.run(watcher.initialSteps(converted ?? initial, { endBookmark: sendInitialEvents === true }));
    } else if (converter === undefined) await request.work.run(watcher.replaySteps(started.missed));
    else
      for (const event of started.missed) {
        if (watcher.ended) break;
        await request.work.run(watcher.replaySteps([await converter.event(event)].values()));
      }
    watcher.goLive();
  } catch (error) {
    if (!isStatusError(error)) throw error;
    watcher.fail(error);
  }
}

/** @throws StatusError for an invalid WebSocket handshake. */
function openOutput(response: HttpResponse, contentType: string): BodyWriter {
  const { req, socket } = response;
  if (socket !== null && isWebSocketRequest(req)) {
    const output = acceptWatchSocket(req, socket, contentType);
    // This sends nothing, but tells the audit log and the metrics that the response has started.
    response.writeHead(101);
    return output;
  }
  response.statusCode = 200;
  response.setHeader('content-type', contentType);
  response.flushHeaders();
  return response;
}

function bookmarkEncoder({ resource, metadataVersion }: WatchRequestOptions): CacheWatcherOptions['bookmark'] {
  return (revision, initialEventsEnd, encoder) => {
    const metadata = {
      resourceVersion: String(revision),
      ...(initialEventsEnd ? { annotations: { 'k8s.io/initial-events-end': 'true' } } : {}),
    };
    const typeMeta =
      metadataVersion !== undefined
        ? { kind: 'PartialObjectMetadata', apiVersion: metadataVersion }
        : { kind: resource.kind, apiVersion: apiVersionOf(resource) };
    return encodeControlFrame('BOOKMARK', { ...typeMeta, metadata }, encoder);
  };
}
