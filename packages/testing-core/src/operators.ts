/** The public types of `runOperator()` and `explore()`. Like those of `cluster.ts`, they depend on no other package. */
/// <reference lib="esnext.disposable" preserve="true" />

/** A user with its groups, or a ServiceAccount as `NAMESPACE/NAME`. */
export type Identity =
  | { readonly user: string; readonly groups?: readonly string[] | undefined }
  | { readonly serviceAccount: string };

/** How one start of an operator reaches the cluster. It is valid until that operator is stopped. */
export interface OperatorAccess {
  readonly kubeconfig: string;
  readonly kubeconfigPath: string;
  /** The proxy's URL. */
  readonly server: string;
}

/** A program that reads `KUBECONFIG`. It is stopped by SIGKILL, together with its child processes. */
export interface OperatorCommand {
  readonly command: readonly string[];
  /** Added to the test's environment. */
  readonly env?: Readonly<Record<string, string>> | undefined;
  readonly cwd?: string | undefined;
  /**
   * The statuses with which it exits on purpose, to be started again. In `explore`, any other exit is a failure, unless it follows
   * a failed request of its start, and is no Go panic or signal.
   */
  readonly allowedExitCodes?: readonly number[] | undefined;
}

/**
 * A program that stands in for the pod of a Deployment in the cluster. It gets the container's arguments, environment, volumes and
 * ServiceAccount, and the API server's calls to the pod's Services.
 */
export interface OperatorDeployment extends OperatorCommand {
  /** `NAMESPACE/NAME`, or `NAME` if only one namespace has such a Deployment. */
  readonly deployment: string;
  /** Default: the only container, else the one that `kubectl.kubernetes.io/default-container` names, else `manager`. */
  readonly container?: string | undefined;
  /**
   * The TCP servers, such as mocks, that it may reach from its own network. Each is `HOST:PORT`, or `ALIAS:PORT=HOST:PORT` if the
   * program connects to another address than the server's. Default: it reaches only the API server.
   */
  readonly outsideServices?: readonly string[] | undefined;
}

export interface Stoppable {
  stop(): unknown;
}

export interface RunOperatorOptions {
  /** A function that starts the operator, a command, or a command for each of its Deployments. Each start must begin with empty memory. */
  readonly operator:
    | ((access: OperatorAccess) => Stoppable | Promise<Stoppable>)
    | OperatorCommand
    | OperatorDeployment
    | readonly OperatorDeployment[];
  /** Default: the ServiceAccount of each command's `deployment`, or else the administrator. */
  readonly identity?: Identity | undefined;
  /** The real time that a start, a stop or a `settle()` may take. A scenario gets twice this for each step. Default: 30 s. */
  readonly timeout?: number | string | undefined;
}

/**
 * - `refuse`: the write fails with `code`.
 * - `lose-response`: the write is applied, and the connection breaks.
 * - `restart`: the write is applied, and the operator is cut off, stopped and started again.
 * - `pause`: the write is applied, and the operator gets no response or event until the cluster has reacted.
 * - `fail-read`: the get or list fails with 500.
 * - `lag-watch`: the watches on one kind deliver this event and those after it late.
 * - `expire-watch`: they never deliver them, and end with 410.
 * - `stale-list`: at its next restart, the operator first lists the state from before this write. That affects only lists with
 *   `resourceVersion=0`, as client-go's informers send them. A streaming list fails once, so that they fall back to such a list.
 */
export type FaultType =
  | 'refuse'
  | 'lose-response'
  | 'restart'
  | 'pause'
  | 'fail-read'
  | 'lag-watch'
  | 'expire-watch'
  | 'stale-list';

/** A fault, and the request or watch event that triggers it. It is plain JSON. */
export interface Fault {
  readonly type: FaultType;
  /** If the operator has several Deployments, the name of the one that suffers the fault. Default: the first that matches. */
  readonly deployment?: string | undefined;
  /** For `refuse`. 409 applies only to a write with a `resourceVersion`, whose object then really changes first. Default: 500. */
  readonly code?: 409 | 429 | 500 | undefined;
  /** `KIND`, `KIND/NAME` or `KIND/NAME/SUBRESOURCE`, where the name may be `*`. Default: any, or for `stale-list` this moment. */
  readonly target?: string | undefined;
  readonly verb?: 'create' | 'update' | 'patch' | 'delete' | 'deletecollection' | 'get' | 'list' | undefined;
  /** For `lag-watch` and `expire-watch`: the type of the event. Default: any. */
  readonly event?: 'ADDED' | 'MODIFIED' | 'DELETED' | undefined;
  /** Which of the matching requests or events triggers it. Default: 1. */
  readonly occurrence?: number | undefined;
  /** Only in `explore`: the step in which occurrences are counted. Step 0 is the operator's start; `settle()` ends a step. */
  readonly step?: number | undefined;
  /** Only in `explore`, for `stale-list`: the operator is restarted after this step. */
  readonly restartStep?: number | undefined;
  /** Only in `explore`, for `lag-watch` and `expire-watch`: the watch is held back until the changes of this later step are made. */
  readonly releaseStep?: number | undefined;
}

export interface InjectedFault {
  /** Waits until the fault has happened, and describes it. Rejects after the operator's `timeout`. */
  triggered(): Promise<string>;
  /** Ends a `pause`, `lag-watch`, `expire-watch` or `stale-list`. A fault that has not happened yet is canceled. */
  release(): Promise<void>;
}

export interface RunningOperator {
  /** The end of each command's output. With several Deployments, each line begins with `[NAME]`. */
  readonly output: string;
  /** How a command has ended, if it did so by itself. */
  readonly exit: string | undefined;
  /** What the command lacks, compared with the container of its `deployment`. They are also printed to stderr. */
  readonly warnings: string[];
  /** The only namespaces in which it has watched objects. Undefined if it has watched all, or none. */
  watchedNamespaces(): Promise<string[] | undefined>;
  /** Its failed requests and the errors in a command's output since the previous call, at most 1,000 of each. */
  takeErrors(): Promise<string[]>;
  /** Arms a fault, which happens once. */
  inject(fault: Fault): Promise<InjectedFault>;
  /** Cuts the operator off, stops it and starts it again, with all of its Deployments. */
  restart(): Promise<void>;
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

export interface ExploreProgress {
  readonly done: number;
  readonly planned: number;
  readonly failed: number;
  /** The failure that has just been found, if any. */
  readonly failure?: ExploreFailure;
  /** The trial that has just failed once, and passed when it was repeated, if any. */
  readonly unconfirmed?: ExploreFailure;
  /** The report's `warnings`. Only the call before the first trial has them, if there are any. */
  readonly warnings?: readonly string[];
  /** The report's `unequalSteps`, in the same call. */
  readonly unequalSteps?: ExploreReport['unequalSteps'];
}

/** `AbortSignal`, in a way that also compiles without the types of Node or the DOM. */
type GlobalAbortSignal = typeof globalThis extends { AbortSignal: { prototype: infer Signal } }
  ? Signal
  : { readonly aborted: boolean; readonly reason: unknown };

/** The options of `explore` that belong to one cluster. */
export interface ExploreSubject extends Pick<RunOperatorOptions, 'operator'> {
  /**
   * Changes the cluster. Each `cluster.settle()` in it waits for the operator, and compares the objects with the fault-free run.
   * `signal` is aborted when the run has failed. `sleep` waits in real time, and in a trial only until the objects match those
   * after the same sleep without faults.
   */
  readonly scenario: (run: {
    readonly signal: GlobalAbortSignal;
    readonly sleep: (duration: number | string) => Promise<void>;
  }) => unknown;
  /** Runs after the scenario, and throws if the result is wrong. */
  readonly invariant?: (() => unknown) | undefined;
}

/** The options of `explore` that all of its clusters share. */
export interface ExploreSettings extends Omit<RunOperatorOptions, 'operator'> {
  /** Default: all. */
  readonly faults?: readonly FaultType[] | undefined;
  /** Only faults at these objects are tried: `KIND`, `KIND/NAME` or `KIND/NAME/SUBRESOURCE`. Default: all. */
  readonly targets?: readonly string[] | undefined;
  /** Runs one part of the plan, such as `2/4` for the second of four. */
  readonly shard?: string | undefined;
  /** Excluded from the comparison: `KIND` or `KIND/NAME`, optionally followed by `:PATH`, as in `Ferry:status.attempts`. */
  readonly ignore?: readonly string[] | undefined;
  /** No further trial starts after this many trials, this much real time, or this many groups of failures. Default: 3 groups. */
  readonly budget?:
    | {
        readonly trials?: number | undefined;
        readonly time?: number | string | undefined;
        readonly failures?: number | undefined;
      }
    | undefined;
  /** An integer that shuffles equally promising trials. Default: 0, which keeps them in the scenario's order. */
  readonly seed?: number | undefined;
  /**
   * The operator counts as finished when it has made no progress for this long. It must exceed its retry delays. If it is set, every
   * trial also waits this long for late damage. Default: 3 s or twice its longest pause, and a trial waits only if its last
   * request is of a new kind.
   */
  readonly patience?: number | string | undefined;
  /**
   * Pairs of steps, counted from 1, that reach the same spec: one by an update, and the other by creating it anew. Without any fault,
   * the objects that the operator creates must be the same after both.
   */
  readonly equalSteps?: readonly { readonly updated: number; readonly created: number }[] | undefined;
  /** Runs only this trial: the `replay` of a failure. It overrides `faults`, `targets`, `shard`, `parallel` and `seed`. */
  readonly replay?: Fault | undefined;
  /** What the report calls the scenario's steps, in order, and the options in its advice. For a tool on top of `explore`. */
  readonly names?:
    | { readonly steps?: readonly string[]; readonly options?: Readonly<Record<string, string>> }
    | undefined;
  /** For a tool that explores several scenarios within one `budget.time`. */
  readonly series?:
    | {
        /** The `covered` of the earlier reports. Equal faults are tried after the others. */
        readonly covered: readonly string[];
        /** After this time no new fault is tried. It is extended to three times that of the runs without faults. */
        readonly newMs: number;
        /** After this time no covered or merged fault is tried. */
        readonly restMs: number;
      }
    | undefined;
}

export interface ExploreFailure {
  /** Failures with the same symptoms share a number, from 1. They probably have one cause. 0 if it is unconfirmed. */
  readonly group: number;
  /** The fault, in one sentence. */
  readonly fault: string;
  /** Why the trial failed. */
  readonly reason: string;
  /** How the objects differ from the fault-free run. */
  readonly differences: string[];
  /** The operator's requests and watch events around the fault, the writes that did the damage, and its last ones. */
  readonly requests: string[];
  /** A part of a command's output: its crash, or else its first error after the fault and its end. */
  readonly output: string;
  /** A temporary file with the command's whole output in this trial. It is not deleted. */
  readonly outputFile?: string;
  readonly replay: Fault;
}

export interface ExploreReport {
  /** Whether nothing failed, and at least one fault happened or the shard is empty. It says nothing about `notReached`. */
  readonly ok: boolean;
  /** The whole report as text. */
  readonly summary: string;
  /** The number of trials, without those that passed before their fault could happen. */
  readonly trials: number;
  /** The faults from which the operator has recovered. */
  readonly passed: Fault[];
  readonly failures: ExploreFailure[];
  /** The pairs of `equalSteps` whose objects differ. */
  readonly unequalSteps: { readonly reason: string; readonly differences: string[] }[];
  /** Trials that failed once, and passed when they were repeated. */
  readonly unconfirmed: ExploreFailure[];
  /** Faults that `budget`, `targets` or `shard` left out, or that did not happen in any attempt. */
  readonly notReached: {
    readonly reason: 'budget' | 'targets' | 'shard' | 'not triggered';
    /** Why the fault was not triggered. */
    readonly detail?: string;
    readonly replay: Fault;
  }[];
  /** The part of `budget` that has ended the exploration early, if any. */
  readonly limit?: 'trials' | 'time' | 'failures';
  /** What was not tried, and which option would try it, in one line. Empty if there is nothing. */
  readonly notTried: string;
  /** Whether no request of the operator concerned any object that the scenario changed. A warning says so too. */
  readonly missedScenario: boolean;
  /** The number of faults that were not tried, because the plan has an equivalent one. They fill what is left of a `budget`. */
  readonly merged: number;
  /** Describes each fault that was tried, without the names and step numbers of this scenario. See the option `series`. */
  readonly covered: string[];
  /** Signs that the operator is not healthy even without faults. Failures may then be false alarms. */
  readonly warnings: string[];
  /** The types of fault that no request or event of the operator can suffer. */
  readonly inapplicable: FaultType[];
  /** The fields that differed between fault-free runs, and were therefore not compared. */
  readonly ignored: string[];
}
