/**
 * Runs a function that resets a stream of `node:http2` in a later turn of the event loop. A stream's listeners, and the promises that
 * they resolve, run while nghttp2 is parsing input. A reset from there reenters it and can free a stream twice, for example on Node
 * 24.16. See https://github.com/nodejs/node/issues/38964.
 */
export function deferReset(reset: () => void): void {
  setImmediate(reset);
}
