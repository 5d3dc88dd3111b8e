/** The limits that HTTP/1.1 and HTTP/2 connections share. */

/** Maximum size of the request line and headers, as in Go's HTTP server. */
export const HEADER_BYTES_MAX = 1024 * 1024;
/** Timeout for receiving the request headers, or the HTTP/2 preface. */
export const HEADERS_TIMEOUT_MS = 32_000;
/** How long an idle connection is kept. */
export const KEEP_ALIVE_TIMEOUT_MS = 90_000;
