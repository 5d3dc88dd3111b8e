/**
 * Checks the types in a CRD rule, as cel-go's checker and validators do (google/cel-go checker/checker.go, cel/validator.go). The
 * rule has already compiled with `dyn` variables, which is how it is evaluated.
 */
import { callOf, foldOf, isNode, type Call, type CelNode, type Fold } from './cel-ast.ts';
import { elementOf, type RuleOverloads, type TypedCall } from './rule-overloads.ts';
import {
  bool,
  commonType,
  dyn,
  formatType,
  int,
  isCompatible,
  string,
  typeOf,
  unbound,
  type RuleType,
} from './rule-type.ts';
import { isNull } from './untyped-literals.ts';

export class RuleTypeError extends Error {}

export interface TypeScope {
  readonly variables: ReadonlyMap<string, RuleType>;
  readonly overloads: RuleOverloads;
  /** Returns why a function cannot take a string literal as its last argument, if it cannot. */
  readonly literalProblem: (name: string, literal: string) => string | undefined;
  /** Receives the type of each subexpression. */
  readonly types?: Map<CelNode, RuleType>;
  /** Whether list and map literals may mix types, as in the arguments of `format`. */
  readonly allowsMixed?: boolean;
}

function noOverload(name: string, operands: readonly RuleType[]): never {
  throw new RuleTypeError(
    `found no matching overload for '${name}' applied to '(${operands.map(formatType).join(', ')})'`,
  );
}

function mismatch(expected: RuleType, found: RuleType): never {
  throw new RuleTypeError(`expected type '${formatType(expected)}' but found '${formatType(found)}'`);
}

function expectBool(node: CelNode, scope: TypeScope): void {
  const type = inferType(node, scope);
  if (!isCompatible(type, bool)) mismatch(bool, type);
}

const withVariables = (scope: TypeScope, names: readonly string[], types: readonly RuleType[]): TypeScope => ({
  ...scope,
  variables: new Map([...scope.variables, ...names.map((name, i) => [name, types[i] ?? dyn] as const)]),
});

/** Returns the type of an expression. @throws RuleTypeError. */
export function inferType(node: CelNode, scope: TypeScope): RuleType {
  const type = nodeType(node, scope);
  scope.types?.set(node, type);
  return type;
}

function nodeType(node: CelNode, scope: TypeScope): RuleType {
  const { op, args, meta } = node;
  const fold = foldOf(node);
  if (fold !== undefined) return foldType(fold, scope);
  if (meta.macro !== undefined) return macroType(node, scope);
  switch (op) {
    case 'value':
      return typeOf(isNull(node) ? 'null' : (node.checkedType?.name ?? 'dyn'));
    case 'id':
      return scope.variables.get(args as string) ?? dyn;
    case '.':
    case '.?':
    case '[]':
    case '[?]':
      return accessType(node, scope);
    case '?:': {
      const [condition, ...branches] = args as readonly [CelNode, CelNode, CelNode];
      expectBool(condition, scope);
      const [a = dyn, b = dyn] = branches.map((each) => inferType(each, scope));
      return commonType(a, b) ?? noOverload('_?_:_', [bool, a, b]);
    }
    case 'list':
      return typeOf('list', literalElementType(args as readonly CelNode[], scope));
    case 'map': {
      const entries = args as readonly (readonly [CelNode, CelNode])[];
      const [keys, values] = [entries.map(([key]) => key), entries.map(([, value]) => value)];
      return typeOf('map', literalElementType(keys, scope), literalElementType(values, scope));
    }
    default: {
      const call = callOf(node);
      return call === undefined ? dyn : callType(node, call, scope);
    }
  }
}

function literalElementType(nodes: readonly CelNode[], scope: TypeScope): RuleType {
  const [first = unbound, ...others] = nodes.map((each) => inferType(each, scope));
  return others.reduce((a, b) => commonType(a, b) ?? (scope.allowsMixed === true ? dyn : mismatch(a, b)), first);
}

function accessType({ op, args }: CelNode, scope: TypeScope): RuleType {
  const [operand, key] = args as readonly [CelNode, CelNode | string];
  const given = inferType(operand, scope);
  const isOptional = given.name === 'optional';
  const target = isOptional ? (given.parameters[0] ?? dyn) : given;
  const found = isNode(key) ? indexedType(target, inferType(key, scope)) : selectedType(target, key);
  return isOptional || op.includes('?') ? typeOf('optional', found) : found;
}

function indexedType(target: RuleType, index: RuleType): RuleType {
  const {
    name,
    parameters: [first = dyn, second = dyn],
  } = target;
  if (name === 'dyn') return dyn;
  // Null can stand for an optional map, and with an integer index also for an optional list.
  if (name === 'null') return isCompatible(index, int) ? dyn : typeOf('optional', dyn);
  if (name === 'list' && isCompatible(index, int)) return first;
  return name === 'map' && isCompatible(index, first) ? second : noOverload('_[_]', [target, index]);
}

function selectedType(target: RuleType, name: string): RuleType {
  const field = target.field?.(name);
  if (field !== undefined) return field;
  if (target.field !== undefined) throw new RuleTypeError(`undefined field '${name}'`);
  if (target.name === 'map' || target.name === 'dyn') return target.parameters[1] ?? dyn;
  throw new RuleTypeError(`type '${formatType(target)}' does not support field selection`);
}

function callType(node: CelNode, { name, operands: nodes }: Call, scope: TypeScope): RuleType {
  const inner = name === 'format' ? { ...scope, allowsMixed: true } : scope;
  const operands = nodes.map((each) => inferType(each, inner));
  let form: TypedCall['form'] = 'operator';
  if (node.op === 'call' || name.includes('.')) form = 'function';
  else if (node.op === 'rcall') form = 'method';
  const literal = nodes[form === 'method' ? 1 : nodes.length - 1];
  if (literal?.op === 'value' && literal.checkedType?.name === string.name) {
    const problem = scope.literalProblem(name, literal.args as string);
    if (problem !== undefined) throw new RuleTypeError(`invalid ${name} argument: ${problem}`);
  }
  const shown = form === 'operator' && operands.length === 2 ? `_${name}_` : name;
  return scope.overloads.resultOf({ name, form, operands }) ?? noOverload(name === 'in' ? '@in' : shown, operands);
}

function macroType(node: CelNode, scope: TypeScope): RuleType {
  const { macro } = node.meta;
  if (macro?.bindCtx !== undefined) {
    const value = inferType(macro['val'] as CelNode, scope);
    return inferType(macro['exp'] as CelNode, withVariables(scope, [macro['var'] as string], [value]));
  }
  const call = callOf(node);
  if (call === undefined) return dyn;
  if (call.name !== 'has') return callType(node, call, scope);
  for (const selection of call.operands) inferType(selection, scope);
  return bool;
}

/** The types of a comprehension's variables. */
function iterationTypes({ name, variables }: Fold, range: RuleType): RuleType[] {
  if (name.startsWith('opt')) return [elementOf('optional', range) ?? noOverload('hasValue', [range])];
  const [first = dyn, second = dyn] = range.parameters;
  if (range.name === 'list') return variables.length === 1 ? [first] : [int, first];
  if (range.name === 'map' || range.name === 'dyn') return [first, second];
  throw new RuleTypeError(
    `expression of type '${formatType(range)}' cannot be range of a comprehension (must be list, map, or dynamic)`,
  );
}

const predicates: ReadonlySet<string> = new Set(['all', 'exists', 'exists_one', 'existsOne', 'filter']);

function foldType(fold: Fold, scope: TypeScope): RuleType {
  const { name, range, variables, bodies } = fold;
  const types = iterationTypes(fold, inferType(range, scope));
  const [first = dyn] = types;
  const inner = withVariables(scope, variables, types);
  const transform = predicates.has(name) ? undefined : bodies.at(-1);
  for (const body of bodies) if (body !== transform) expectBool(body, inner);
  if (transform === undefined) return name === 'filter' ? typeOf('list', first) : bool;
  const result = inferType(transform, inner);
  const results: Readonly<Record<string, RuleType>> = {
    map: typeOf('list', result),
    transformList: typeOf('list', result),
    transformMap: typeOf('map', first, result),
    sortBy: typeOf('list', first),
    optMap: typeOf('optional', result),
  };
  return results[name] ?? result;
}
