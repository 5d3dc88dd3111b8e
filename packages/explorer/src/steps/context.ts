import type { Client } from '@naru/client';
import type { Discovery } from '@naru/testing-core/worker';
import type { Bindings, Variables } from './model.ts';

export interface RunOptions {
  readonly client: Client;
  readonly discovery: Discovery;
  readonly kubeconfigPath: string;
  /** For objects that name none. */
  readonly namespace: string;
  readonly env: Variables;
  /** Ends the operations, and the processes that commands have left in the background. */
  readonly signal: AbortSignal;
  /** The Deployments that have a command, as `NAME` or `NAMESPACE/NAME`. */
  readonly standIns?: readonly string[];
  /** Replaces a plain wait for a `Sleep`. */
  readonly sleep?: (ms: number) => Promise<void>;
  /** Receives each line of the commands' output. */
  readonly log?: ((line: string) => void) | undefined;
}

/** What an operation runs with. */
export interface Context extends RunOptions {
  readonly bindings: Bindings;
}

export const withBindings = (context: Context, bindings: Bindings): Context => ({
  ...context,
  bindings: { ...context.bindings, ...bindings },
});
