/**
 * Macros that cel-js lacks: two-variable comprehensions (index or key, and value), `existsOne`, `sortBy`, `optMap` and
 * `optFlatMap`.
 */
import { Optional, type Environment } from '@marcbachmann/cel-js';
import type { CelNode, CheckedType, Evaluator, Fold, Macro, Scope, TypeChecker } from './cel-ast.ts';
import { compare } from './list-functions.ts';

type Entry = readonly [key: unknown, value: unknown];
/** The iterations of a fold. `run` evaluates a body expression with the variables bound to `entry`. */
type Rounds = Iterable<{ readonly entry: Entry; readonly run: (body: CelNode | undefined) => unknown }>;

interface FoldKind {
  /** The macro's overloads. Parameters named `a` and `b` are iteration variables. */
  readonly signatures: readonly string[];
  readonly type: (checker: TypeChecker, body: CheckedType) => CheckedType;
  readonly evaluate: (fold: Fold, rounds: Rounds) => unknown;
}

const boolType = (checker: TypeChecker): CheckedType => checker.getType('bool');
const sameType = (_checker: TypeChecker, body: CheckedType): CheckedType => body;
const listType = ({ registry }: TypeChecker, body: CheckedType): CheckedType => registry.getListType(body);
const mapType = (checker: TypeChecker, body: CheckedType): CheckedType =>
  checker.registry.getMapType(checker.getType('dyn'), body);

function truthOf(value: unknown): boolean {
  if (typeof value === 'boolean') return value;
  throw new Error('predicate must return bool');
}

/** Implements `all` and `exists`. An error is thrown only if no other element determines the result. */
const quantifier =
  (decisive: boolean) =>
  ({ bodies: [predicate] }: Fold, rounds: Rounds): boolean => {
    const failures: unknown[] = [];
    for (const { run } of rounds) {
      try {
        if (truthOf(run(predicate)) === decisive) return decisive;
      } catch (error) {
        failures.push(error);
      }
    }
    if (failures.length > 0) throw failures[0];
    return !decisive;
  };

function existsOne({ bodies: [predicate] }: Fold, rounds: Rounds): boolean {
  let count = 0;
  for (const { run } of rounds) if (truthOf(run(predicate))) count++;
  return count === 1;
}

/** Yields the key and the transformed value of each entry that passes the optional filter predicate. */
function* transformed({ bodies }: Fold, rounds: Rounds): Iterable<Entry> {
  const condition = bodies.length > 1 ? bodies[0] : undefined;
  for (const { entry, run } of rounds)
    if (condition === undefined || truthOf(run(condition))) yield [entry[0], run(bodies.at(-1))];
}

function mapOfEntries(fold: Fold, rounds: Rounds): Record<string, unknown> {
  const result: Record<string, unknown> = {};
  for (const [, made] of transformed(fold, rounds))
    for (const [key, value] of made instanceof Map ? (made as Map<string, unknown>) : Object.entries(made as object)) {
      if (Object.hasOwn(result, key)) throw new Error(`insert failed: key ${key} already exists`);
      result[key] = value;
    }
  return result;
}

const kinds: Readonly<Record<string, FoldKind>> = {
  all: { signatures: ['list.all(a, b, p)'], type: boolType, evaluate: quantifier(false) },
  exists: { signatures: ['list.exists(a, b, p)'], type: boolType, evaluate: quantifier(true) },
  existsOne: {
    signatures: ['list.existsOne(a, p)', 'list.existsOne(a, b, p)', 'list.exists_one(a, b, p)'],
    type: boolType,
    evaluate: existsOne,
  },
  transformList: {
    signatures: ['list.transformList(a, b, t)', 'list.transformList(a, b, f, t)'],
    type: listType,
    evaluate: (fold, rounds) => Array.from(transformed(fold, rounds), ([, value]) => value),
  },
  transformMap: {
    signatures: ['list.transformMap(a, b, t)', 'list.transformMap(a, b, f, t)'],
    type: mapType,
    evaluate: (fold, rounds) => Object.fromEntries(transformed(fold, rounds)) as unknown,
  },
  transformMapEntry: {
    signatures: ['list.transformMapEntry(a, b, t)', 'list.transformMapEntry(a, b, f, t)'],
    type: sameType,
    evaluate: mapOfEntries,
  },
  sortBy: {
    signatures: ['list.sortBy(a, t)'],
    type: (checker) => checker.getType('list'),
    evaluate: ({ bodies: [key] }, rounds) =>
      Array.from(rounds, ({ entry, run }) => [run(key), entry[1]] as const)
        .toSorted(([a], [b]) => compare(a, b))
        .map(([, value]) => value),
  },
  optMap: {
    signatures: ['optional.optMap(a, t)'],
    type: ({ registry }, body) => registry.getOptionalType(body),
    evaluate({ bodies: [body] }, rounds) {
      for (const { run } of rounds) return Optional.of(run(body));
      return Optional.none();
    },
  },
  optFlatMap: {
    signatures: ['optional.optFlatMap(a, t)'],
    type: sameType,
    evaluate({ bodies: [body] }, rounds) {
      for (const { run } of rounds) return run(body);
      return Optional.none();
    },
  },
};

function entriesOf(range: unknown, { name, variables }: Fold): readonly Entry[] {
  if (name === 'optMap' || name === 'optFlatMap') {
    if (!(range instanceof Optional)) throw new Error(`no such overload: ${name}`);
    return range.hasValue() ? [[undefined, range.value()]] : [];
  }
  if (Array.isArray(range)) return range.map((value: unknown, i) => [BigInt(i), value]);
  if (typeof range !== 'object' || range === null)
    throw new Error(`cannot be range of a comprehension (must be list, map, or dynamic)`);
  const entries = range instanceof Map ? [...(range as Map<unknown, unknown>)] : Object.entries(range);
  // A one-variable comprehension over a map binds the key.
  return variables.length === 1 ? entries.map(([key]) => [key, key]) : entries;
}

/** The types of the iteration variables; the index or key comes first. */
function variableTypes(checker: TypeChecker, fold: Fold, range: CheckedType): readonly CheckedType[] {
  const dyn = checker.getType('dyn');
  const value = range.valueType ?? dyn;
  if (fold.variables.length === 1) return [range.kind === 'map' ? (range.keyType ?? dyn) : value];
  return [range.kind === 'list' ? checker.getType('int') : (range.keyType ?? dyn), value];
}

function macroOf(kind: FoldKind, fold: Fold): Macro {
  let scopes: readonly Scope[] = [];
  return {
    fold,
    async: false,
    typeCheck(checker, _macro, context) {
      const types = variableTypes(checker, fold, checker.check(fold.range, context));
      let scope = context;
      scopes = fold.variables.map((name, i) => (scope = scope.forkWithVariable(name, types[i] as CheckedType)));
      const bodies = fold.bodies.map((body) => checker.check(body, scope));
      return kind.type(checker, bodies.at(-1) as CheckedType);
    },
    evaluate(evaluator, _macro, context) {
      const entries = entriesOf(evaluator.run(fold.range, context), fold);
      return kind.evaluate(fold, roundsOf(entries, fold, { scopes, evaluator, context }));
    },
  };
}

interface Run {
  readonly scopes: readonly Scope[];
  readonly evaluator: Evaluator;
  readonly context: Scope;
}

function* roundsOf(entries: readonly Entry[], fold: Fold, { scopes, evaluator, context }: Run): Rounds {
  for (const entry of entries) {
    fold.onRound?.(entries.length);
    const values = scopes.length === 1 ? [entry[1]] : entry;
    let scope = context;
    for (const [i, each] of scopes.entries()) scope = each.reuse(scope).setIterValue(values[i], evaluator);
    const inner = scope;
    yield { entry, run: (body) => evaluator.run(body as CelNode, inner) };
  }
}

export function registerFolds(environment: Environment): void {
  for (const [name, kind] of Object.entries(kinds))
    for (const signature of kind.signatures) {
      const parameters = signature.slice(signature.indexOf('(') + 1, -1).split(', ');
      const count = parameters.filter((each) => each === 'a' || each === 'b').length;
      const method = signature.slice(0, signature.indexOf('('));
      const expand = ({ args, receiver }: { readonly args: readonly CelNode[]; readonly receiver: CelNode }): Macro => {
        const variables = args.slice(0, count).map((each) => {
          if (each.op !== 'id') throw new Error(`${name}() argument must be a simple name`);
          return each.args as string;
        });
        return macroOf(kind, { name, range: receiver, variables, bodies: args.slice(count) });
      };
      environment.registerFunction(`${method}(${parameters.map(() => 'ast').join(', ')}): dyn`, expand as never);
    }
}
