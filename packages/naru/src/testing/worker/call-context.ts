import type { Client } from '@naru/client';
import type { Callback } from '../messages.ts';
import type { Backend } from './backend.ts';
import type { Discovery } from './discovery.ts';

/** The first argument of every entry of `calls`. */
export interface CallContext {
  readonly backend: Backend;
  /** The administrator's client. */
  readonly client: Client;
  readonly discovery: Discovery;
  /** Aborts when the cluster stops. */
  readonly signal: AbortSignal;
  /** Runs a function that the caller's thread has registered. Rejects with a ClusterError if it throws. */
  readonly invoke: <F extends (...args: never[]) => unknown>(
    callback: Callback<F>,
    ...args: Parameters<F>
  ) => Promise<Awaited<ReturnType<F>>>;
}
