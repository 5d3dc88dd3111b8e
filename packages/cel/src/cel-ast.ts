/**
 * The internals of the cel-js syntax tree that its published types omit. cel-js has no hook for runtime cost and does not expose
 * macro expansions. The code that relies on these internals is here, in `cost-meter.ts` and in `untyped-literals.ts`, and the cel-js
 * version is pinned for that reason.
 */

import { Optional } from '@marcbachmann/cel-js';

/** Evaluates a node, or its macro expansion, with a cel-js evaluator and context. */
export type Evaluate = (evaluator: Evaluator, node: unknown, context: Scope) => unknown;

export interface Evaluator {
  run(node: CelNode, scope: Scope): unknown;
}

/** The variables visible to a node: their types during type checking, their values during evaluation. */
export interface Scope {
  forkWithVariable(name: string, type: CheckedType): Scope;
  reuse(parent: Scope): Scope;
  setIterValue(value: unknown, evaluator: Evaluator): Scope;
}

export interface TypeChecker {
  check(node: CelNode, scope: Scope): CheckedType;
  getType(name: string): CheckedType;
  createError(code: string, message: string, node: CelNode): Error;
  readonly registry: {
    getListType(item: CheckedType): CheckedType;
    getMapType(key: CheckedType, value: CheckedType): CheckedType;
    getOptionalType(value: CheckedType): CheckedType;
  };
}

export interface CelNode {
  readonly op: string;
  readonly args: unknown;
  readonly checkedType?: CheckedType;
  readonly meta: {
    readonly evaluate: Evaluate;
    /** The node that is evaluated in place of this one: a comprehension or a constant. */
    readonly alternate?: CelNode;
    readonly macro?: Macro;
  };
  evaluate: Evaluate;
  /** Applies a function or operator to its evaluated operands. */
  handle?: (...args: readonly unknown[]) => unknown;
}

/** A comprehension macro that iterates over a list, map or optional; see `folds.ts`. */
export interface Fold {
  readonly name: string;
  readonly range: CelNode;
  readonly variables: readonly string[];
  /** The expressions evaluated per element. A filter predicate, if any, comes first. */
  readonly bodies: readonly CelNode[];
  /** Called before each iteration with the size of the range. Set by the cost meter. */
  onRound?: (size: number) => void;
}

export interface Macro {
  readonly evaluate: Evaluate;
  readonly typeCheck: (checker: TypeChecker, macro: unknown, scope: Scope) => CheckedType;
  /** For `has(a.b.c)`, the operand `a.b`. */
  readonly hasOperand?: CelNode;
  /** For `has(a.b.c)`, the field `c`. */
  readonly hasField?: string;
  readonly fold?: Fold;
  /** Present only on `cel.bind(name, value, expression)`. */
  readonly bindCtx?: unknown;
  readonly [part: string]: unknown;
}

export interface CheckedType {
  readonly kind: string;
  readonly name: string;
  readonly keyType?: CheckedType;
  readonly valueType?: CheckedType;
}

/** The cel-js expansion of `all`, `exists`, `exists_one`, `map` and `filter`. */
export interface Comprehension {
  readonly kind?: 'quantifier';
  /** Among the quantifiers, true only for `exists_one`. */
  readonly errorsAreFatal: boolean;
  readonly iterable: CelNode;
  readonly init: CelNode;
  readonly step: CelNode;
  /** The loop condition, evaluated before each element. */
  condition?: (accumulated: unknown) => unknown;
}

export function isNode(value: unknown): value is CelNode {
  return typeof value === 'object' && value !== null && 'op' in value && 'args' in value && 'meta' in value;
}

/** Whether the node is an attribute in cel-go's sense: an identifier, a field selection, an index or a conditional. */
export function isAttribute({ op, meta }: CelNode): boolean {
  return meta.alternate === undefined && meta.macro === undefined && attributeOps.has(op);
}

const attributeOps: ReadonlySet<string> = new Set(['id', '.', '.?', '[]', '[?]', '?:']);

/** Whether the node is a literal. A negated literal counts as one. */
export function isLiteral({ op, args }: CelNode): boolean {
  return op === 'value' || (op === '-_' && isNode(args) && args.op === 'value');
}

/** Whether the expression has an identifier of this name. */
export function references(node: unknown, name: string): boolean {
  if (Array.isArray(node)) return node.some((each) => references(each, name));
  return isNode(node) && (node.op === 'id' ? node.args === name : references(node.args, name));
}

/** Returns the node as a comprehension macro, whether it is from cel-js or from `folds.ts`. */
export function foldOf({ args, meta }: CelNode): Fold | undefined {
  if (meta.alternate?.op !== 'comprehension') return meta.macro?.fold;
  const [name, range, [variable, ...bodies]] = args as readonly [string, CelNode, readonly CelNode[]];
  return { name, range, variables: [variable?.args as string], bodies };
}

export interface Call {
  /** The function name (`sets.contains`) or the bare operator (`+` for cel-go's `_+_`). */
  readonly name: string;
  /** The arguments, preceded by the receiver in a method call. */
  readonly operands: readonly CelNode[];
}

const binaryOps: ReadonlySet<string> = new Set('!= == in + - * / % < <= > >= && ||'.split(' '));

/** Returns the node as a function or operator call, or undefined if it is neither. */
export function callOf({ op, args }: CelNode): Call | undefined {
  switch (op) {
    case 'call': {
      const [name, operands] = args as readonly [string, readonly CelNode[]];
      return { name: [...ownConversions].find(([, own]) => own === name)?.[0] ?? name, operands };
    }
    case 'rcall': {
      const [name, receiver, operands] = args as readonly [string, CelNode, readonly CelNode[]];
      const space = spaceOf(receiver);
      if (space !== undefined) return { name: `${space}.${name}`, operands };
      return { name: name === LINEAR_MATCHES ? 'matches' : name, operands: [receiver, ...operands] };
    }
    case '!_':
    case '-_':
      return { name: op, operands: [args as CelNode] };
    default:
      return binaryOps.has(op) ? { name: op, operands: args as readonly CelNode[] } : undefined;
  }
}

/** The function namespace that the node names, if any. cel-js represents a namespace as a constant. */
function spaceOf({ op, args, meta }: CelNode): string | undefined {
  return op === 'id' && meta.alternate !== undefined ? (args as string) : undefined;
}

/** The internal name of the linear-time `matches()`. The cel-js built-in cannot be overridden under its own name. */
export const LINEAR_MATCHES = 'matchesInLinearTime';

/** The internal names of the conversions whose cel-js versions refuse valid strings, such as `duration('0')`. */
export const ownConversions: ReadonlyMap<string, string> = new Map([
  ['duration', 'toDuration'],
  ['timestamp', 'toTimestamp'],
]);

/**
 * Rewrites the tree to use our `string.matches(string)`, `has()`, `or()`, `orValue()` and conversions: the cel-js versions are slower or accept less.
 * Must run before type checking.
 */
export function useOwnFunctions(node: unknown, seen: Set<object> = new Set()): void {
  if (typeof node !== 'object' || node === null || seen.has(node)) return;
  seen.add(node);
  const { op, args, meta } = node as Partial<CelNode>;
  if (Array.isArray(args)) {
    if (op === 'rcall' && args[0] === 'matches') args[0] = LINEAR_MATCHES;
    if (op === 'call') args[0] = ownConversions.get(args[0] as string) ?? args[0];
    const [name, operands] = args as readonly unknown[];
    const select = Array.isArray(operands) ? (operands[0] as CelNode | undefined) : undefined;
    if (op === 'call' && name === 'has' && meta?.macro !== undefined && select !== undefined)
      Object.assign(meta.macro, presenceOf(select));
    if (op === 'rcall' && (name === 'or' || name === 'orValue') && meta?.macro !== undefined)
      Object.assign(meta.macro, { evaluate: alternativeOf(name, meta.macro) });
  }
  for (const each of Object.values(node)) useOwnFunctions(each, seen);
}

/** Implements `or` and `orValue`. As in cel-go, a receiver that is not an optional, such as null, is the result. */
function alternativeOf(name: 'or' | 'orValue', { receiver, arg }: Macro): Evaluate {
  return (evaluator, _macro, scope) => {
    const value = evaluator.run(receiver as CelNode, scope);
    if (!(value instanceof Optional)) return value;
    if (!value.hasValue()) return evaluator.run(arg as CelNode, scope);
    return name === 'or' ? value : (value.value() as unknown);
  };
}

/** Implements `has(e.f)` for an arbitrary expression `e`. */
function presenceOf(select: CelNode): Macro {
  const [hasOperand, field] = select.args as readonly [CelNode, string];
  return {
    ...(select.op === '.' ? { hasOperand, hasField: field } : {}),
    typeCheck(checker, _macro, scope) {
      if (select.op !== '.')
        throw checker.createError('invalid_macro_argument', 'invalid argument to has() macro', select);
      checker.check(select, scope);
      return checker.getType('bool');
    },
    evaluate: (evaluator, _macro, scope) => isThere(evaluator.run(hasOperand, scope), field),
  };
}

function isThere(value: unknown, field: string): boolean {
  if (value instanceof Optional) return value.hasValue() && isThere(value.value(), field);
  if (value instanceof Map) return value.has(field);
  return typeof value === 'object' && value !== null && Object.hasOwn(value, field);
}
