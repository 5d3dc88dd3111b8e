// Loads tap without its async hook. tap tracks the creation and collection of every promise, only to attribute an uncaught error to a
// test. That costs a sixth of the CPU time of a test with a cluster, and a third of the Raft simulation's.
import asyncHooks, { type AsyncHook } from 'node:async_hooks';
import { syncBuiltinESMExports } from 'node:module';
import type { Test } from 'tap';

const { createHook } = asyncHooks;
const inertHook: AsyncHook = { enable: () => inertHook, disable: () => inertHook };
asyncHooks.createHook = () => inertHook;
syncBuiltinESMExports();
export const { default: root } = await import('tap');
asyncHooks.createHook = createHook;
syncBuiltinESMExports();

/** In the order of their starts. */
const running = new Set<Test>();
root.beforeEach((t) => {
  running.add(t);
  t.once('end', () => running.delete(t));
});

// An uncaught error or unhandled rejection fails the innermost running test, which need not be the one that caused it.
process.on('uncaughtException', (error: unknown) => {
  ([...running].at(-1) ?? root).threw(error instanceof Error ? error : new Error(String(error)));
});
