/** A script is one workload on three nodes of its own, and what then happens to it. */
export const kinds = ['Deployment', 'StatefulSet', 'DaemonSet', 'Job'] as const;
export type Kind = (typeof kinds)[number];

export const nodeLetters = ['a', 'b', 'c'] as const;
export type NodeLetter = (typeof nodeLetters)[number];

/** The pods of `crash` never become ready, and those of `pending` fit no node. */
export const templates = ['v1', 'v2', 'v3', 'crash', 'pending'] as const;
export type Template = (typeof templates)[number];

type Propagation = 'Background' | 'Foreground' | 'Orphan';
export type Spec = Readonly<Record<string, unknown>>;

export type PodAction =
  | 'unready'
  | 'ready'
  | 'restart'
  | 'fail'
  | 'fail with 42'
  | 'succeed'
  | 'delete'
  | 'force delete'
  | 'evict'
  /** The kubelet does not finish the pod's termination until the next `unblock`. */
  | 'hang'
  | 'add finalizer'
  | 'relabel';

export type NodeAction = 'drain' | 'lose' | 'out of service' | 'delete' | 'NoSchedule' | 'NoExecute' | 'recover';

export type Action =
  | { readonly do: 'template'; readonly template: Template }
  /** A merge patch for the workload's spec. */
  | { readonly do: 'patch'; readonly spec: Spec }
  | { readonly do: 'delete workload'; readonly propagation: Propagation }
  /** Creates the workload again, unless it exists. */
  | { readonly do: 'create' }
  | {
      readonly do: 'delete child';
      readonly kind: 'ReplicaSet' | 'ControllerRevision' | 'PersistentVolumeClaim' | 'EndpointSlice';
      /** Like `pod`, this counts through the existing objects in the order of their descriptions, and wraps around. */
      readonly index: number;
      readonly propagation: Propagation;
    }
  | { readonly do: PodAction; readonly pod: number }
  | { readonly do: 'node'; readonly node: NodeLetter; readonly action: NodeAction }
  /** Ends all hangs, and removes the finalizers that the script added. */
  | { readonly do: 'unblock' }
  /** Makes the ready pods older than any `minReadySeconds`. */
  | { readonly do: 'age' };

/**
 * The kubelets act only in a tick, in which they start their new pods and finish those that terminate. `ticks` limits the ticks before
 * the next step, so that it can interrupt a rollout. By default, they go on until there is nothing to do.
 */
export type Step = Action & { readonly ticks?: number };

export interface Script {
  readonly kind: Kind;
  /** The workload's spec, without its selector and templates. */
  readonly spec: Spec;
  readonly template?: Template;
  /** Additions to the spec of its pods. */
  readonly pod?: Spec;
  /** Whether two pods of one revision must not share a node. */
  readonly spread?: boolean;
  /** The specs of its PodDisruptionBudget and its Service, without their selectors. Default: there is none. */
  readonly budget?: Spec;
  readonly service?: Spec;
  readonly steps: readonly Step[];
}
