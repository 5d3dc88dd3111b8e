/**
 * Static cost estimation: the worst-case cost of an expression, given the largest values that the types of its variables allow
 * (google/cel-go checker/cost.go).
 */
import {
  callOf,
  type Fold,
  isLiteral,
  isNode,
  type Call,
  type CelNode,
  type CheckedType,
  type Comprehension,
} from './cel-ast.ts';
import {
  ACCESS_COST,
  APPEND_COST,
  callCost,
  charactersCost,
  COUNT_COST,
  foldCost,
  joinedCharacters,
  LIST_COST,
  loopCosts,
  MAP_COST,
  mayBe,
  type LoopCost,
  type Operand,
} from './cost-model.ts';
import {
  dynType,
  keyType,
  opened,
  scalarType,
  textOf,
  unboundedProduct,
  UNBOUNDED,
  undeclared,
  unionOf,
  unknownSize,
  type Size,
  type SizedType,
} from './sized-type.ts';

interface Estimate {
  readonly cost: number;
  readonly type: SizedType;
}

type Scope = ReadonlyMap<string, SizedType>;

export class UndefinedFieldError extends Error {}

function checkField({ isClosed, fields }: SizedType, name: string): void {
  if (isClosed === true && fields?.has(name) !== true) throw new UndefinedFieldError(`undefined field '${name}'`);
}

/** Returns the worst-case cost of an expression, capped at UNBOUNDED. */
export function estimateCost(root: CelNode, variables: Scope): number {
  return Math.min(estimate(root, variables).cost, UNBOUNDED);
}

const sum = (estimates: readonly Estimate[]): number => estimates.reduce((total, { cost }) => total + cost, 0);
const all = (nodes: readonly CelNode[], scope: Scope): readonly Estimate[] =>
  nodes.map((node) => estimate(node, scope));

function estimate(node: CelNode, scope: Scope): Estimate {
  const { macro, alternate } = node.meta;
  if (macro !== undefined) return estimateMacro(node, scope);
  if (alternate?.op === 'comprehension') return estimateLoop(node, alternate.args as Comprehension, scope);
  if (alternate !== undefined) return { cost: 0, type: scalarType };
  if (isLiteral(node)) return { cost: 0, type: literalType(node.args) };
  switch (node.op) {
    case 'id':
      return { cost: ACCESS_COST, type: scope.get(node.args as string) ?? dynType };
    case '.':
    case '.?':
    case '[]':
    case '[?]':
      return estimateAccess(node, scope);
    case '?:': {
      const [condition, first, second] = node.args as readonly [CelNode, CelNode, CelNode];
      const [a, b] = [estimate(first, scope), estimate(second, scope)];
      return { cost: estimate(condition, scope).cost + Math.max(a.cost, b.cost), type: unionOf(a.type, b.type) };
    }
    case 'list': {
      const items = all(node.args as readonly CelNode[], scope);
      return { cost: LIST_COST + sum(items), type: { kind: 'list', size: exactly(items.length), ...itemsOf(items) } };
    }
    case 'map': {
      const entries = node.args as readonly (readonly [CelNode, CelNode])[];
      const values = entries.map(([, value]) => estimate(value, scope));
      const keys = entries.map(([key]) => estimate(key, scope));
      const type: SizedType = { kind: 'map', size: exactly(entries.length), ...itemsOf(values) };
      return { cost: MAP_COST + sum(keys) + sum(values), type };
    }
    default: {
      const call = callOf(node);
      return call === undefined ? { cost: 0, type: dynType } : estimateCall(node, call, scope);
    }
  }
}

const exactly = (size: number): Size => ({ min: size, max: size });

function itemsOf(estimates: readonly Estimate[]): { readonly items?: SizedType } {
  const [first, ...others] = estimates.map(({ type }) => type);
  return first === undefined ? {} : { items: others.reduce(unionOf, first) };
}

function literalType(value: unknown): SizedType {
  if (typeof value === 'string') return textOf(exactly(Array.from(value).length));
  return value instanceof Uint8Array ? { kind: 'bytes', size: exactly(value.length) } : scalarType;
}

function estimateAccess(node: CelNode, scope: Scope): Estimate {
  const [operand, key] = node.args as readonly [CelNode, CelNode | string];
  const { cost, type } = estimate(operand, scope);
  if (isNode(key)) {
    const items = type.items ?? dynType;
    const found = node.op === '[]' ? items : undeclared(items);
    return { cost: cost + estimate(key, scope).cost + ACCESS_COST, type: found };
  }
  checkField(type, key);
  const field = type.fields?.get(key);
  if (field !== undefined) return { cost: cost + ACCESS_COST, type: node.op === '.' ? field : undeclared(field) };
  // As upstream, selecting a map value by field name drops the schema's size bounds, and selecting on `dyn` is free.
  const isFree = node.op === '.' && type.kind === 'dyn';
  return { cost: cost + (isFree ? 0 : ACCESS_COST), type: type.items === undefined ? dynType : undeclared(type.items) };
}

function estimateMacro(node: CelNode, scope: Scope): Estimate {
  const { macro } = node.meta;
  if (macro?.hasOperand !== undefined) {
    const { cost, type } = estimate(macro.hasOperand, scope);
    checkField(type, macro.hasField ?? '');
    return { cost, type: scalarType };
  }
  if (macro?.fold !== undefined) return estimateFold(node, macro.fold, scope);
  if (macro?.bindCtx !== undefined) {
    const value = estimate(macro['val'] as CelNode, scope);
    const inner = new Map(scope).set(macro['var'] as string, value.type);
    const result = estimate(macro['exp'] as CelNode, inner);
    return { cost: LIST_COST + value.cost + result.cost, type: result.type };
  }
  const parts = all(Object.values(macro ?? {}).filter((part) => isNode(part) && part !== node) as CelNode[], scope);
  const [first = { cost: 0, type: dynType }, ...others] = parts;
  return { cost: ACCESS_COST + sum(parts), type: others.map(({ type }) => type).reduce(unionOf, first.type) };
}

function estimateLoop(node: CelNode, loop: Comprehension, scope: Scope): Estimate {
  const [name, , args] = node.args as readonly [string, CelNode, readonly CelNode[]];
  const range = estimate(loop.iterable, scope);
  const element = range.type.kind === 'map' ? keyType : (range.type.items ?? dynType);
  const inner = new Map(scope).set(args[0]?.args as string, element);
  const bodies = all(args.slice(1), inner);
  const [body = { cost: 0, type: dynType }, transform = body] = bodies;
  const isList = name === 'map' || name === 'filter';
  const fixed: LoopCost = isList ? loopCosts.list : loopCosts[name as 'all' | 'exists' | 'exists_one'];
  const own: Readonly<Record<string, number>> = {
    exists_one: COUNT_COST,
    map: APPEND_COST,
    filter: APPEND_COST + ACCESS_COST,
  };
  const round = fixed.condition + fixed.step + sum(bodies) + (own[name] ?? 0);
  const { size } = range.type;
  const cost = range.cost + (isList ? LIST_COST : 0) + fixed.result + unboundedProduct(size.max, round);
  if (!isList) return { cost, type: scalarType };
  const items = name === 'map' ? transform.type : element;
  const isWhole = name === 'map' && bodies.length === 1;
  return { cost, type: { kind: 'list', size: isWhole ? size : { min: 0, max: size.max }, items } };
}

function estimateFold(node: CelNode, { name, range, variables, bodies }: Fold, scope: Scope): Estimate {
  const { cost, type } = estimate(range, scope);
  const value = type.items ?? dynType;
  const key = type.kind === 'list' ? scalarType : keyType;
  const types = variables.length > 1 ? [key, value] : [type.kind === 'map' ? key : value];
  const inner = new Map(scope);
  for (const [i, variable] of variables.entries()) inner.set(variable, types[i] ?? dynType);
  const estimates = all(bodies, inner);
  const own = foldCost(name, type.size.max);
  const rounds = name.startsWith('opt') ? 1 : type.size.max;
  const body = estimates.at(-1)?.type ?? dynType;
  return {
    cost: cost + own.result + unboundedProduct(rounds, own.round + sum(estimates)),
    type: foldedType(name, type, body) ?? checkedType(node.checkedType),
  };
}

function foldedType(name: string, range: SizedType, body: SizedType): SizedType | undefined {
  const size = { min: 0, max: range.size.max };
  switch (name) {
    case 'transformList':
      return { kind: 'list', size, items: body };
    case 'transformMap':
      return { kind: 'map', size, items: body };
    case 'sortBy':
      return range;
    case 'optMap':
    case 'optFlatMap':
      return body;
    default:
      return undefined;
  }
}

function estimateCall(node: CelNode, { name, operands }: Call, scope: Scope): Estimate {
  const estimates = all(operands, scope);
  const types = estimates.map(({ type }) => type);
  const sized = types.map(operandOf);
  const [first, second] = sized;
  const own =
    name === 'join' && first !== undefined
      ? // Upstream's runtime cost is twice this estimate.
        charactersCost(joinedCharacters(first, second))
      : callCost(name, sized);
  return { cost: sum(estimates) + Math.min(own, UNBOUNDED), type: resultType(node, name, types) };
}

/** The largest value of a type, as an operand for the cost model. */
function operandOf({ kind, size: { max }, items }: SizedType): Operand {
  const isText = items !== undefined && mayBe(items, 'string', 'bytes');
  const itemSize = isText ? items.size.max : 0;
  return {
    kind,
    size: max,
    traversal: () => unboundedProduct(max, 1 + charactersCost(itemSize)),
    characters: () => unboundedProduct(max, itemSize),
    patternSize: () => max,
  };
}

function resultType(node: CelNode, name: string, types: readonly SizedType[]): SizedType {
  const [first = dynType, second = dynType, third = dynType] = types;
  const upTo = (max: number): Size => ({ min: 0, max: Math.min(max, UNBOUNDED) });
  switch (name) {
    case '+': {
      if (first.kind === 'scalar' || second.kind === 'scalar') return scalarType;
      const size = { min: first.size.min + second.size.min, max: upTo(first.size.max + second.size.max).max };
      return { ...unionOf(first, second), size };
    }
    case 'lowerAscii':
    case 'upperAscii':
    case 'substring':
    case 'trim':
      return textOf(first.size);
    case 'replace':
      return textOf(upTo(replacedMax(first.size, second.size, third.size)));
    case 'join':
      return textOf(upTo(joinedCharacters(operandOf(first), types.length > 1 ? operandOf(second) : undefined)));
    case 'find':
      return textOf(upTo(first.size.max));
    case 'split':
    case 'findAll':
      return { kind: 'list', size: upTo(first.size.max), items: textOf(unknownSize) };
    case 'bytes':
      return { kind: 'bytes', size: upTo(first.size.max * 4) };
    case 'string':
      return textOf(first.kind === 'bytes' ? upTo(first.size.max) : unknownSize);
    case 'dyn':
      return opened(first);
    case 'reverse':
    case 'slice':
    case 'distinct':
    case 'sort':
      return first;
    case 'min':
    case 'max':
    case 'first':
    case 'last':
      return first.items ?? checkedType(node.checkedType);
    default:
      return checkedType(node.checkedType);
  }
}

/** An upper bound on the length of the result of `replace()`. */
function replacedMax(text: Size, from: Size, to: Size): number {
  if (from.min === 0) return unboundedProduct(text.max + 1, to.max) + text.max;
  if (to.max <= from.min) return text.max;
  return unboundedProduct(Math.ceil(text.max / from.min), to.max);
}

/** Converts a type inferred by the cel-js checker to a SizedType with unknown sizes. */
function checkedType(type: CheckedType | undefined): SizedType {
  if (type === undefined) return dynType;
  switch (type.kind) {
    case 'list':
      return { kind: 'list', size: unknownSize, items: checkedType(type.valueType) };
    case 'map':
      return { kind: 'map', size: unknownSize, items: checkedType(type.valueType) };
    case 'optional':
      return checkedType(type.valueType);
    case 'dyn':
      return dynType;
    default:
      if (type.name === 'string') return textOf(unknownSize);
      return type.name === 'bytes' ? { kind: 'bytes', size: unknownSize } : scalarType;
  }
}
