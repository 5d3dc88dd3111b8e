import { http, type BacklogLimit, type Clock } from '@naru/component';
import { Http2Server, type HttpRequest, type HttpResponse } from '@naru/component/http2';
import { HEADER_BYTES_MAX, HEADERS_TIMEOUT_MS, KEEP_ALIVE_TIMEOUT_MS } from './connection-limits.ts';

/** Upstream's limit when `--http2-max-streams-per-connection` is 0. */
const DEFAULT_STREAMS_MAX = 100;
/** The flow-control window of a request body, and the maximum frame size, as upstream. */
const STREAM_WINDOW_BYTES = 256 * 1024;
const PING_INTERVAL_MS = 120_000;

/** The methods that reach the handlers over HTTP/1.1. */
const methods: ReadonlySet<string> = new Set(http.METHODS);

/** Creates the HTTP/2 server with upstream's limits. A `streamsMax` of 0 selects the default. */
export function createHttp2Server(options: {
  readonly streamsMax: number;
  readonly backlogLimit: BacklogLimit;
  readonly clock: Clock;
  readonly handle: (request: HttpRequest, response: HttpResponse) => void;
}): Http2Server {
  return new Http2Server({
    streamsMax: options.streamsMax || DEFAULT_STREAMS_MAX,
    streamWindowBytes: STREAM_WINDOW_BYTES,
    frameBytesMax: STREAM_WINDOW_BYTES,
    headerBytesMax: HEADER_BYTES_MAX,
    prefaceTimeoutMs: HEADERS_TIMEOUT_MS,
    idleTimeoutMs: KEEP_ALIVE_TIMEOUT_MS,
    pingIntervalMs: PING_INTERVAL_MS,
    backlogLimit: options.backlogLimit,
    clock: options.clock,
    handle: (request, response) => {
      if (methods.has(request.method)) return options.handle(request, response);
      response.shouldKeepAlive = false;
      response.writeHead(400, { 'content-type': 'text/plain; charset=utf-8' }).end('400 Bad Request');
    },
  });
}
