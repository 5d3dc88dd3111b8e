/**
 * The public types of `startCluster()`. Users compile them without naru's other packages, and possibly without Node's or the DOM's
 * types, so they depend on neither.
 */
/// <reference lib="esnext.disposable" preserve="true" />
import type {
  ExploreProgress,
  ExploreReport,
  ExploreSettings,
  ExploreSubject,
  Identity,
  RunningOperator,
  RunOperatorOptions,
} from './operators.ts';

export type LogLevel = 'fatal' | 'error' | 'warn' | 'info' | 'debug' | 'trace' | 'silent';

/** The members of an `AbortSignal` that naru uses. */
export interface AbortSignalLike {
  readonly aborted: boolean;
  readonly reason: unknown;
  addEventListener(type: 'abort', listener: () => void): void;
  removeEventListener(type: 'abort', listener: () => void): void;
}

/** Hollow nodes with the same settings. */
export interface NodeGroup {
  readonly count: number;
  /** The nodes are named `NAME-1`, `NAME-2` and so on; groups with the same name share one sequence. Default: `node`. */
  readonly name?: string | undefined;
  /** The nodes are spread over these zones. Default: `zone-1` to `zone-3`. */
  readonly zones?: readonly string[] | undefined;
  readonly labels?: Readonly<Record<string, string>> | undefined;
  readonly taints?:
    | readonly {
        readonly key: string;
        readonly value?: string;
        readonly effect: 'NoSchedule' | 'PreferNoSchedule' | 'NoExecute';
      }[]
    | undefined;
  /** Overrides the default capacity, such as `{ cpu: '8', 'nvidia.com/gpu': '4' }`. */
  readonly capacity?: Readonly<Record<string, string>> | undefined;
}

export interface StartClusterOptions {
  /** The number of hollow nodes, named `node-1`, `node-2` and so on. Default: 1, or 0 with `nodeGroups`. */
  readonly nodes?: number | undefined;
  /** More hollow nodes, with settings of their own. A cluster has at most 5,000 nodes. */
  readonly nodeGroups?: readonly NodeGroup[] | undefined;
  /** The IP families of pods and Services. In `dual`, IPv4 is the primary one. Default: `ipv4`. */
  readonly ipFamily?: 'ipv4' | 'ipv6' | 'dual' | undefined;
  /** The controllers to run, as in kube-controller-manager's `--controllers`: `['*', '-cronjob-controller']`. Default: all. */
  readonly controllers?: readonly string[] | undefined;
  /** Runs each component as a process, as `naru up` does, with three store members. Linux only. Default: false. */
  readonly processes?: boolean | undefined;
  /** Whether cluster time passes at real speed, or only during `advance`, `waitFor` and `waitForDeletion`. Default: `flowing`. */
  readonly time?: 'flowing' | 'frozen' | undefined;
  /** An integer from which generated names and UIDs are derived. Keys and tokens stay random. */
  readonly seed?: number | undefined;
  /** Writes the components' log messages of this severity and above to stderr. Default: `silent`. */
  readonly log?: LogLevel | undefined;
  /** Aborts the start, or stops the running cluster. */
  readonly signal?: AbortSignalLike | undefined;
}

// oxlint-disable-next-line typescript/no-explicit-any -- Tests read the fields of any kind without declaring its type.
type AnyValue = any;

/** An object as the API server returns it. Timestamps are RFC 3339 strings. */
export interface ClusterObject {
  apiVersion: string;
  kind: string;
  metadata: {
    name: string;
    uid: string;
    resourceVersion: string;
    creationTimestamp: string;
    namespace?: string;
    generation?: number;
    deletionTimestamp?: string;
    labels?: Record<string, string>;
    annotations?: Record<string, string>;
    finalizers?: string[];
    [field: string]: AnyValue;
  };
  spec?: AnyValue;
  status?: AnyValue;
  [field: string]: AnyValue;
}

/** `KIND/NAME` as in kubectl, such as `Ferry/one` or `deploy/web`, or an object with its kind, name and namespace. */
export type ObjectReference =
  | string
  | {
      readonly apiVersion?: string | undefined;
      readonly kind?: string | undefined;
      readonly metadata?:
        | {
            readonly name?: string | undefined;
            readonly namespace?: string | undefined;
            readonly uid?: string | undefined;
          }
        | undefined;
    };

/** The path, glob or file URL of manifest files or directories; YAML or JSON text; an object; or an array of these. */
export type Manifests = string | object | readonly Manifests[];

export interface NamespaceOptions {
  /** The namespace of a namespaced object that names none. Default: `default`. */
  readonly namespace?: string | undefined;
}

export interface ApplyOptions extends NamespaceOptions {
  /** For the objects that name no namespace. Unlike `namespace`, it lets the others name any. */
  readonly defaultNamespace?: string | undefined;
}

export interface ListOptions extends NamespaceOptions {
  readonly allNamespaces?: boolean | undefined;
  /** A selector such as `app=web,tier!=cache`. */
  readonly labelSelector?: string | undefined;
  /** A selector such as `spec.nodeName=node-1`. */
  readonly fieldSelector?: string | undefined;
}

export interface DeleteOptions extends NamespaceOptions {
  /** Default: `Background`, as in kubectl. */
  readonly propagationPolicy?: 'Background' | 'Foreground' | 'Orphan' | undefined;
  readonly gracePeriodSeconds?: number | undefined;
}

export interface PatchOptions extends NamespaceOptions {
  /** As in `kubectl patch`. `strategic` works only for built-in kinds. Default: `json` for an array, and otherwise `merge`. */
  readonly type?: 'merge' | 'strategic' | 'json' | undefined;
  /** Such as `scale`. */
  readonly subresource?: string | undefined;
}

export interface WaitOptions extends NamespaceOptions {
  /** Real time, in milliseconds or as a duration such as `2m`. Default: 30 s, as in `kubectl wait`. */
  readonly timeout?: number | string | undefined;
}

export interface FailPodOptions extends WaitOptions {
  /** Default: every running container, except init containers, sidecars and ephemeral containers. */
  readonly container?: string | undefined;
  /** From 0 to 255; 0 lets the container succeed. Default: 1. */
  readonly exitCode?: number | undefined;
  /** The reason in the container's status, such as `OOMKilled`. Default: `Error`, or `Completed` for exit code 0. */
  readonly reason?: string | undefined;
  /** The termination message. */
  readonly message?: string | undefined;
}

export interface SettleOptions {
  /** The real time in which the cluster must settle, in milliseconds or as a duration such as `2m`. Default: 30 s. */
  readonly timeout?: number | string | undefined;
}

/**
 * A program, such as an operator, that `settle` and `advance` take into account. Times are milliseconds since the epoch. The methods
 * may be asynchronous, but must not call `settle`, `advance` or `restore`.
 */
export interface TimeParticipant {
  /** Resolves when the program has no work left. */
  idle?(): unknown;
  /** The cluster time of the program's next timer, or undefined if it has none. `advance` stops there. */
  nextTimer?(): number | undefined | Promise<number | undefined>;
  /** Sets the program's clock to the cluster time, and fires its due timers. It is called at each stop of `advance`. */
  advanceTo?(ms: number): unknown;
}

export interface Attachment {
  detach(): void;
  [Symbol.dispose](): void;
}

export interface WebhookCertificate {
  /** The serving certificate in PEM format, valid for 127.0.0.1 and localhost. */
  readonly cert: string;
  /** Its private key in PEM format. */
  readonly key: string;
  /** The CA certificate in base64, for `clientConfig.caBundle`. */
  readonly caBundle: string;
}

/** The state of a cluster at one moment. It is opaque, and only the cluster that took it can restore it. */
export interface Snapshot {
  readonly [Symbol.toStringTag]: 'Snapshot';
}

export interface ExploreOptions extends ExploreSubject, ExploreSettings {
  /** Runs trials on several clusters at once. Their operators and scenarios must share no port, file or variable. */
  readonly parallel?:
    | {
        /** The number of clusters, including this one. The others get its options of `startCluster`, and are stopped at the end. */
        readonly clusters: number;
        /** Prepares one of the other clusters as this one was prepared. */
        readonly setUp: (cluster: Cluster) => ExploreSubject | Promise<ExploreSubject>;
      }
    | undefined;
  /** Called before the first trial and after each. Default: progress, warnings, failures and the totals go to stderr. */
  readonly onProgress?: ((progress: ExploreProgress) => unknown) | undefined;
}

/** A running cluster. Its methods act as the cluster's administrator, and reject with a `ClusterError`. */
export interface Cluster {
  /** The administrator's kubeconfig. */
  readonly kubeconfig: string;
  /**
   * A temporary file with `kubeconfig` and mode 0600. It is written at first access, and deleted when the cluster stops or the
   * process exits. On Windows, without `stop()`, it remains under Vitest, which kills its workers, and under Jest, which hides the exit.
   */
  readonly kubeconfigPath: string;
  /** The API server's URL. */
  readonly server: string;

  /**
   * Creates or updates objects by server-side apply. Namespaces and CRDs are applied first, and CRDs are served when it resolves.
   * Applying an object again removes the fields that it now omits. One with `generateName` and no name is created each time. Paths
   * are relative to the working directory, and a glob that matches nothing is an error.
   * @returns the stored objects, in the order of the input
   */
  apply<T = ClusterObject>(manifests: Manifests, options?: ApplyOptions): Promise<T[]>;
  /** Reads an object. Rejects with the reason `NotFound` if it does not exist. */
  get<T = ClusterObject>(reference: ObjectReference, options?: NamespaceOptions): Promise<T>;
  /** Lists the objects of a kind, such as `Pod` or `ferries.example.com`. */
  list<T = ClusterObject>(kind: string, options?: ListOptions): Promise<T[]>;
  /** Changes some fields of an object. In a merge patch, `null` removes a field. @returns the changed object */
  patch<T = ClusterObject>(reference: ObjectReference, patch: object, options?: PatchOptions): Promise<T>;
  /** Merges fields into an object's status, as its controller would. @returns the changed object */
  patchStatus<T = ClusterObject>(reference: ObjectReference, status: object, options?: NamespaceOptions): Promise<T>;
  /** Requests an object's deletion. It does not wait for finalizers or a grace period; `waitForDeletion` does. */
  delete(reference: ObjectReference, options?: DeleteOptions): Promise<void>;
  /**
   * Watches an object until it exists and the predicate holds: it returns a truthy value or, if it only asserts, does not throw.
   * After the timeout, it rejects with the last error, the last state of the object, and its events.
   * @returns the object that satisfied the predicate
   */
  waitFor<T = ClusterObject>(
    reference: ObjectReference,
    predicate?: (object: T) => unknown,
    options?: WaitOptions,
  ): Promise<NoInfer<T>>;
  /** Waits until an object no longer exists, or has been replaced by one with another UID. */
  waitForDeletion(reference: ObjectReference, options?: WaitOptions): Promise<void>;

  /** Cluster time, in milliseconds since the epoch. Fake timers do not affect it. */
  readonly clock: { readonly now: () => number };
  /** Waits until the cluster has nothing left to do at the current time. After the timeout, it names the most frequent writes. */
  settle(options?: SettleOptions): Promise<void>;
  /** Moves time forward by milliseconds or a duration such as `90s`, `3h` or `2d`. It settles at each timer on the way. */
  advance(duration: number | string, options?: SettleOptions): Promise<void>;
  /** Makes `settle` and `advance` wait for a program, and drive its timers. */
  attach(participant: TimeParticipant): Promise<Attachment>;

  /**
   * Makes a pod's running containers exit once; its restart policy decides what follows. Resolves when the pod's status shows the
   * exit. Rejects if the pod or the container is not running.
   */
  failPod(reference: ObjectReference, options?: FailPodOptions): Promise<void>;
  /** Stops a node's kubelet abruptly. The node becomes NotReady after the node monitor's grace period. */
  failNode(name: string): Promise<void>;
  /** Starts the kubelet of a failed node again. */
  recoverNode(name: string): Promise<void>;

  /** Waits for the cluster to settle, and records all objects and which nodes have failed. */
  snapshot(): Promise<Snapshot>;
  /**
   * Returns the objects and nodes to a snapshot, without running admission or finalizers. Watchers see ordinary events. Time does
   * not go back. A snapshot can be restored any number of times. An object that was recreated since is deleted and then added, and
   * watchers can see what Kubernetes never shows, such as a lower `generation`.
   */
  restore(snapshot: Snapshot): Promise<void>;

  /** Starts an operator behind a proxy that can inject faults. Resolves when the operator has made its first request, or with a
   * `deployment`, when its pod is Ready. */
  runOperator(options: RunOperatorOptions): Promise<RunningOperator>;
  /**
   * Runs a scenario without faults, and then with each fault that the operator's requests and events can suffer. The cluster is restored before
   * each run, and at the end. It resolves even if trials fail, so assert `report.ok`.
   */
  explore(options: ExploreOptions): Promise<ExploreReport>;

  /** A kubeconfig with a client certificate for this identity, which has only the permissions that RBAC grants it. */
  kubeconfigFor(identity: Identity): Promise<string>;
  /** A serving certificate for an admission or conversion webhook that the test runs. */
  webhookCertificate(): Promise<WebhookCertificate>;

  /**
   * Kills a process, `kv-leader` or all processes of a node, as `naru kill` does. Requires `processes: true`.
   * @returns the names of the killed processes
   */
  kill(name: string): Promise<string[]>;
  /**
   * Restarts a process or all processes of a node, and waits until they are healthy. Requires `processes: true`.
   * @returns the names of the restarted processes
   */
  restart(name: string): Promise<string[]>;

  /** Stops the cluster and discards its data. Pending calls reject. Calling it again has no effect. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}
