/** The proxy's limits. The timeouts are those of nginx unless noted. */

/** Time limit for a client's ClientHello, for the rest of its TLS handshake, and for its request headers. */
export const HEAD_TIMEOUT_MS = 60_000;
/** Idle timeout of client connections that have no request in flight. */
export const CLIENT_IDLE_TIMEOUT_MS = 75_000;
/** How long a client may stall while it sends a request body or receives a response. */
export const CLIENT_STALL_TIMEOUT_MS = 60_000;
/** How long the rest of a request body is discarded after the response, so that the client gets to read the response. */
export const LINGER_TIMEOUT_MS = 30_000;
/** How long a client whose upload has timed out may take to receive the 408 response. */
export const TIMED_OUT_CLOSE_MS = 5000;
/** Idle timeout of upgraded connections. It is longer than nginx's, because many WebSocket applications send no pings. */
export const TUNNEL_IDLE_TIMEOUT_MS = 3_600_000;
/** How long a closed listener waits for its requests in flight. */
export const DRAIN_TIMEOUT_MS = 15_000;
export const CONNECT_TIMEOUT_MS = 5000;
/** How long an authentication server may take for its response. It is shorter than nginx's, so that it ends before a client stalls. */
export const AUTH_TIMEOUT_MS = 30_000;
/** Idle timeout of backend connections without a Keep-Alive header. It is shorter than that of most servers. */
export const BACKEND_IDLE_TIMEOUT_MS = 4000;

/** A larger ClientHello gets the default certificate. One with a post-quantum key share has about 2 KiB. */
export const CLIENT_HELLO_BYTES_MAX = 16 * 1024;
/** A ClientHello that is split into more TLS records gets the default certificate. */
export const CLIENT_HELLO_RECORDS_MAX = 32;
/** Endpoints that are tried for one request. */
export const TRIES_MAX = 3;
/** The default of `--max-connections`, as for an ingress-nginx worker. */
export const CONNECTIONS_MAX = 16_384;
/** Concurrent streams per HTTP/2 connection. */
export const STREAMS_MAX = 128;
/** The limits of a client's HTTP/2 connection. */
export const http2ClientLimits = {
  streamsMax: STREAMS_MAX,
  streamWindowBytes: 64 * 1024,
  // A slow client must be able to read this much within CLIENT_STALL_TIMEOUT_MS.
  socketBacklogBytes: 64 * 1024,
  headerBytesMax: 64 * 1024,
} as const;
/** Options of HTTP/2 sessions to backends. Node's defaults are too low for STREAMS_MAX busy streams, and for one header field per cookie. */
export const http2SessionLimits = { maxSessionMemory: 64, maxHeaderListPairs: 1024 } as const;
/** Pipelined requests that may wait on one HTTP/1.1 connection. One more closes it. */
export const PIPELINED_MAX = 1000;
/** Requests in flight per endpoint and protocol. One more is tried on another endpoint, or gets 503. */
export const ENDPOINT_REQUESTS_MAX = 10_000;
/** Idle HTTP/1.1 connections that are kept per endpoint. */
export const IDLE_CONNECTIONS_MAX = 320;
/** Size of a response's status line and headers, and of its trailers. */
export const RESPONSE_HEAD_BYTES_MAX = 32 * 1024;
/** 103 Early Hints responses that are forwarded per request. */
export const EARLY_HINTS_MAX = 8;
