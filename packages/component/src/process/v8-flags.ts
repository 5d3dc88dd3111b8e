import { setFlagsFromString } from 'node:v8';

const flags = [
  // undici's HTTP parser is one huge WebAssembly function. By default V8 optimizes it after a few responses, which costs CPU at
  // each start and 9 MiB that malloc never releases. With this budget only busy processes pay that.
  '--wasm-tiering-budget=2000000000',
  // Limits heap growth between collections. V8's default is up to fourfold, and a busy process does not release those pages.
  '--heap-growing-percent=50',
] as const;

// Every socket read allocates a buffer outside V8's heap. By default, each 64 MiB of such memory triggers a full collection,
// whatever the heap size. This flag counts it toward the normal heap growth limit instead.
const externalMemoryFlag = '--external-memory-accounted-in-global-limit';
/** Node 22 has V8 12, which prints an error for that flag. */
const EXTERNAL_MEMORY_V8_MAJOR_MIN = 13;

/** The flags that a version of V8, such as `process.versions.v8`, knows. */
export function v8FlagsFor(version: string): readonly string[] {
  return Number.parseInt(version, 10) >= EXTERNAL_MEMORY_V8_MAJOR_MIN ? [externalMemoryFlag, ...flags] : flags;
}

/** Sets the V8 flags that every component runs with. */
export function setV8Flags(): void {
  for (const flag of v8FlagsFor(process.versions.v8)) setFlagsFromString(flag);
}
