/** The messages between the caller's thread and a cluster's worker thread. All values are copied by structured clone. */
import { messageOf } from '@naru/component/message-of';
import type { ApiStatus } from './cluster-error.ts';

/** A handle with which the worker calls a function in the caller's thread. */
export interface Callback<F extends (...args: never[]) => unknown> {
  readonly callbackId: number;
  /** Never set. Carries the function's type. */
  readonly signature?: F;
}

/** Runs a function that the caller's thread has registered. Rejects with a ClusterError if it throws. */
export type Invoke = <F extends (...args: never[]) => unknown>(
  callback: Callback<F>,
  ...args: Parameters<F>
) => Promise<Awaited<ReturnType<F>>>;

export interface Failure {
  readonly message: string;
  readonly status?: ApiStatus | undefined;
  /** Set for an OptionError, whose `problem` is then the message. */
  readonly option?: string;
  /** The original error, if it is unexpected or a callback threw it. */
  readonly cause?: unknown;
}

/** Keeps only the message and the stack of a thrown value, since its other properties may not be cloneable. */
export function plainError(error: unknown): Error {
  return Object.assign(new Error(messageOf(error)), { stack: (error as Partial<Error> | undefined)?.stack });
}

export type Reply =
  | { readonly type: 'result'; readonly id: number; readonly value: unknown }
  | { readonly type: 'failure'; readonly id: number; readonly failure: Failure };

export type ToWorker =
  | { readonly type: 'call'; readonly id: number; readonly name: string; readonly args: readonly unknown[] }
  | { readonly type: 'stop' }
  | Reply;

export type FromWorker =
  | { readonly type: 'callback'; readonly id: number; readonly callbackId: number; readonly args: readonly unknown[] }
  /** The caller's thread must delete this directory when the worker has exited, if it is still there. */
  | { readonly type: 'temporary'; readonly path: string }
  /** The worker has released the cluster, and can be terminated. */
  | { readonly type: 'stopped' }
  | Reply;
