import { setFlagsFromString } from 'node:v8';

const flags = [
  // A buffer lives outside of V8's heap, and each read from a socket takes one. By default V8 collects the whole heap for each 64 MiB of
  // these, however large the heap. As a part of the heap they wait until it has grown.
  '--external-memory-accounted-in-global-limit',
  // undici's HTTP parser is one huge WebAssembly function. By default V8 optimizes it after a few responses, which costs CPU at
  // each start and 9 MiB that the C library keeps. With this budget only busy processes pay that.
  '--wasm-tiering-budget=2000000000',
  // How much a heap grows before it is collected. V8's default is up to fourfold, and a busy process keeps the pages that it once had.
  '--heap-growing-percent=50',
] as const;

/** Settings of V8 that every component runs with. */
export function setV8Flags(): void {
  for (const flag of flags) setFlagsFromString(flag);
}
