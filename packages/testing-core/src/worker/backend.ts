import type { Client, RestClientOptions } from '@naru/client';
import type { EmbeddedCluster, IssuedCertificate } from '@naru/embedded';
import { ClusterError } from '../cluster-error.ts';
import type { StartClusterOptions } from '../cluster.ts';
import type { Invoke } from '../messages.ts';
import type { Discovery } from './discovery.ts';

/** The validated options of `startCluster()`. */
export type WorkerOptions = Omit<StartClusterOptions, 'signal' | 'nodes'> & { readonly nodes: number };

export interface User {
  readonly user: string;
  readonly groups: readonly string[];
}

/** Kills and restarts the processes of a cluster. Both return the names of the affected processes. */
export interface ProcessControl {
  kill(name: string): Promise<readonly string[]>;
  restart(name: string): Promise<readonly string[]>;
}

export interface PendingWait {
  readonly timeoutMs: number;
  /** Aborts when the wait ends. */
  readonly signal: AbortSignal;
  /** Resolves when the check in progress, if any, has finished. If it succeeded, the signal has aborted by then. */
  checked(): Promise<void>;
}

/** A running cluster: either embedded in the worker's thread, or the processes of `naru up`. */
export interface Backend extends AsyncDisposable {
  readonly kubeconfig: string;
  /** The API server's URL for users. */
  readonly server: string;
  /** The administrator's connection. */
  readonly api: RestClientOptions;
  /** Settles with the error if the cluster fails. */
  readonly failed: Promise<unknown>;
  readonly embedded?: EmbeddedCluster;
  readonly processes?: ProcessControl;
  /** Issues a serving certificate. */
  issueCertificate(subject: { readonly hosts: readonly string[] }): Promise<IssuedCertificate>;
  kubeconfigFor(subject: User): Promise<string>;
  stopNode(name: string): Promise<void>;
  startNode(name: string): Promise<void>;
  /** Runs alongside each `waitFor` and `waitForDeletion`, to move a frozen clock. A rejection fails the wait. */
  whileWaiting?(wait: PendingWait): Promise<void>;
}

/** How a run of `explore` changes the calls of its scenario. */
export interface ScenarioHooks {
  /** Replaces `settle`. */
  readonly checkpoint: (timeoutMs: number | undefined) => Promise<void>;
  /** Ends early once the objects match the run without faults. */
  readonly sleep?: (ms: number) => Promise<void>;
  /** Rejects when the run has failed, which ends the scenario's waits. */
  readonly failed: Promise<never>;
}

/** The first argument of every entry of `calls`. */
export interface CallContext {
  readonly backend: Backend;
  /** The administrator's client. */
  readonly client: Client;
  readonly discovery: Discovery;
  /** Set while `explore` runs its scenario. */
  scenario?: ScenarioHooks | undefined;
  /** Aborts when the cluster stops. */
  readonly signal: AbortSignal;
  readonly invoke: Invoke;
  /** Deletes a temporary directory after this thread's end. Until then, a call that a stop has interrupted may write to it. */
  readonly removeAtExit: (path: string) => void;
}

/** @throws ClusterError if the cluster runs as processes */
export function embeddedOf({ embedded }: Backend, method: string): EmbeddedCluster {
  if (embedded === undefined) throw new ClusterError(`${method}() is not available with { processes: true }`);
  return embedded;
}

/** @throws ClusterError if the cluster is embedded */
export function processesOf({ processes }: Backend, method: string): ProcessControl {
  if (processes === undefined) throw new ClusterError(`${method}() requires startCluster({ processes: true })`);
  return processes;
}
