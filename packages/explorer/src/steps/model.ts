/**
 * The model into which tests of both formats are read. A format compiles its templates and patterns into functions, so the runner
 * knows no format.
 */
import type { ExploreSettings } from '@naru/testing-core';

export type Variables = Readonly<Record<string, string | undefined>>;

/** Named values. The runner provides `namespace`, and `client`, which is a `ClusterReader`. */
export type Bindings = Readonly<Record<string, unknown>>;

/** A value that depends on the bindings. The function may be called several times, and may throw. */
export type Computed<T> = (bindings: Bindings) => T;

/** An object to write, or the address of some. Without a name, it selects objects by its labels. */
export interface TestObject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata?: {
    readonly name?: string;
    readonly generateName?: string;
    readonly namespace?: string;
    readonly labels?: Readonly<Record<string, string>>;
  };
}

export interface Mismatch {
  readonly path: string;
  readonly expected: unknown;
  /** Undefined if the field is absent. */
  readonly actual: unknown;
}

/** @throws Error if the value cannot be compared, which is neither a match nor a mismatch */
export type Matcher = (actual: unknown, bindings: Bindings) => readonly Mismatch[];

/** These functions get the object, if any, and the bindings `error` and, after a command, `stdout` and `stderr`. */
export interface ResultHandling {
  /** Decides whether the operation has passed. Without it, or if it returns undefined, any error fails the operation. */
  readonly expect?: ((object: unknown, bindings: Bindings) => readonly Mismatch[] | undefined) | undefined;
  /** Returns further bindings for the rest of the block. */
  readonly outputs?: ((object: unknown, bindings: Bindings) => Bindings) | undefined;
}

interface OperationBase {
  /** Further bindings for this operation only. */
  readonly bindings?: Computed<Bindings>;
  readonly timeoutMs: number;
}

/** Where a test defines something, as messages name it. */
interface Located {
  readonly source: string;
}

export interface Write extends OperationBase, ResultHandling, Located {
  readonly type: 'write';
  /** `apply` creates the object or, if it exists, acts like `patch`, which sends a JSON merge patch. */
  readonly verb: 'apply' | 'create' | 'patch' | 'update';
  readonly object: Computed<TestObject>;
  readonly request?: { readonly subresource?: string; readonly dryRun?: 'All'; readonly fieldValidation?: 'Strict' };
  /** By default, only conflicts and unreachable webhooks are retried. */
  readonly retriesAnyFailure?: boolean;
  /** Leaves a created object to the `DeleteCreated` of its block. */
  readonly isCleanedUp?: boolean;
}

export type PropagationPolicy = 'Orphan' | 'Background' | 'Foreground';

/** Deletes all objects, and then waits until they are gone. */
export interface Delete extends OperationBase, Pick<ResultHandling, 'expect'>, Located {
  readonly type: 'delete';
  readonly objects: Computed<readonly TestObject[]>;
  readonly propagationPolicy?: PropagationPolicy;
}

/** Deletes the objects that its block has created, one at a time, newest first. The timeout applies to each. */
export interface DeleteCreated extends OperationBase {
  readonly type: 'delete-created';
  readonly propagationPolicy: PropagationPolicy;
}

export interface Invocation {
  readonly words: readonly string[];
  readonly env: Variables;
}

export interface Command extends OperationBase, ResultHandling {
  readonly type: 'command';
  readonly title: string;
  readonly dir: string;
  /** @param env has `KUBECONFIG` and `NAMESPACE` */
  readonly invocation: (bindings: Bindings, env: Variables) => Invocation;
  /** Gives it a copy of the kubeconfig, which it may change. */
  readonly hasOwnKubeconfig?: boolean;
  /** Without it, the bindings `stdout` and `stderr` are empty. */
  readonly capturesOutput?: boolean;
  readonly isBackground?: boolean | undefined;
  readonly hidesOutput?: boolean | undefined;
}

/** Lasts until its timeout. */
export interface Sleep extends OperationBase {
  readonly type: 'sleep';
}

export interface PatternCheck extends Located {
  /** Whether some object must match, or none. */
  readonly type: 'present' | 'absent';
  /** Undefined for a pattern that looks only at bindings. */
  readonly objects: Computed<TestObject> | undefined;
  readonly match: Matcher;
}

export interface ExpressionCheck extends Located {
  readonly type: 'expressions';
  /** Named objects, which must exist, by variable. */
  readonly references: ReadonlyMap<string, TestObject>;
  /** Returns a line for each failure. */
  readonly evaluate: (objects: Bindings) => readonly string[];
}

/** The commands run in order until one fails. */
export interface CommandCheck {
  readonly type: 'commands';
  readonly commands: readonly Command[];
}

export type Check = PatternCheck | ExpressionCheck | CommandCheck;

/** Repeats its checks until all pass at once. */
export interface Assert extends OperationBase {
  readonly type: 'assert';
  readonly checks: readonly Check[];
}

export type Operation = Write | Delete | DeleteCreated | Command | Sleep | Assert;

/** The cluster settles after each step, and the runs of a test are compared there. */
export interface Step {
  readonly name: string;
  readonly changes: readonly Operation[];
  /** They follow the changes and wait for the operator, so a fault can keep them from finishing. */
  readonly waits: readonly Operation[];
  /** It has no waits and the next step has nothing else, so the two count as one. */
  readonly isContinued?: boolean;
}

/** Steps that share bindings and outputs. */
export interface Block {
  readonly bindings?: Computed<Bindings>;
  readonly steps: readonly Step[];
  /** Runs after one of the steps has failed. */
  readonly catch?: readonly Operation[];
  /** Runs after the steps and `catch`. */
  readonly finally?: Step | undefined;
  /** Runs when the test ends, the last block's first. */
  readonly cleanup?: Step | undefined;
}

export interface Test {
  readonly name: string;
  readonly isSkipped?: boolean;
  /** Takes precedence over the suite's namespace. */
  readonly namespace?: string | undefined;
  /** The Namespace to apply before the first step. Its name is the test's namespace from then on. */
  readonly namespaceObject?: Computed<TestObject> | undefined;
  readonly bindings?: Computed<Bindings>;
  readonly blocks: readonly Block[];
  /** As the option of `explore`. */
  readonly equalSteps?: ExploreSettings['equalSteps'];
  /** What a pass does not show. */
  readonly warnings: readonly string[];
}

/** In the order in which a passing test runs them. */
export function stepsOf({ blocks }: Test): Step[] {
  const steps = [
    ...blocks.flatMap((block) => [...block.steps, block.finally]),
    ...blocks.map(({ cleanup }) => cleanup).toReversed(),
  ].filter((each) => each !== undefined);
  return steps
    .map((step, i) => (step.isContinued === true ? { ...step, waits: steps[i + 1]?.waits ?? [] } : step))
    .filter((_, i) => steps[i - 1]?.isContinued !== true);
}

/** The longest that a step may take by its timeouts, if its writes succeed at once. */
export function stepMsMax({ changes, waits }: Step): number {
  const isInstant = (each: Operation): boolean =>
    each.type === 'write' ? each.retriesAnyFailure !== true : each.type === 'command' && each.isBackground === true;
  return [...changes, ...waits].reduce((sum, each) => sum + (isInstant(each) ? 0 : each.timeoutMs), 0);
}

/** Answers from the cluster for a `Computed`. An answer that is still unknown is null, and the runner then calls the function again. */
export interface ClusterReader {
  readonly find: (address: TestObject) => readonly object[] | null;
  readonly version: () => unknown;
}
