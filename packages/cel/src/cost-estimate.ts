/**
 * Static cost estimation: the worst-case cost of an expression, given the largest values that its variables allow (google/cel-go
 * checker/cost.go). The estimate decides which CRDs are accepted, so it follows upstream also where that is too low or too high.
 */
import { estimateCall, type Sized } from './call-estimate.ts';
import { callOf, foldOf, isLiteral, isNode, type Call, type CelNode, type Fold } from './cel-ast.ts';
import { ACCESS_COST, APPEND_COST, foldCost, LIST_COST, MAP_COST } from './cost-model.ts';
import { typeOf, type RuleType } from './rule-type.ts';
import { exactly, scalarType, UNBOUNDED, unionOf, unknownSize, type Size, type SizedType } from './sized-type.ts';

/** A variable and the steps from it to a value: the first `length` of `names`. */
interface Path {
  readonly names: string[];
  readonly length: number;
}

const noPath: Path = { names: [], length: 0 };
const [ITEMS, KEYS, INDICES] = ['@items', '@keys', '@indices'];

/**
 * Upstream appends to a Go slice, whose capacity is a power of two. Below the capacity, a later step from the same value overwrites
 * this one: `self.a.all(x, x.list.all(y, x.n > 0))` takes the size of `x.n` as the number of inner iterations.
 */
function extended({ names, length }: Path, name: string): Path {
  const shared = (length & (length - 1)) === 0 ? names.slice(0, length) : names;
  shared[length] = name;
  return { names: shared, length: length + 1 };
}

interface Estimate {
  readonly cost: number;
  readonly path?: Path | undefined;
  /** The size, if it follows from the expression instead of the path. */
  readonly size?: Size | undefined;
  /** The same for the elements of a list or the values of a map. */
  readonly entry?: Size | undefined;
}

type Scope = ReadonlyMap<string, Estimate>;

const sum = (estimates: readonly Estimate[]): number => estimates.reduce((total, { cost }) => total + cost, 0);
const unionOfEntries = (a: Estimate, b: Estimate): Size | undefined => a.entry && b.entry && unionOf(a.entry, b.entry);
const scalars: ReadonlySet<string> = new Set(
  'bool int uint double google.protobuf.Duration google.protobuf.Timestamp'.split(' '),
);

function sizeOfType({ name, parameters: [element] }: RuleType): Size | undefined {
  if (name === 'optional' && element !== undefined) return sizeOfType(element);
  return scalars.has(name) ? scalarType.size : undefined;
}

function sizeOfLiteral(value: unknown): Size {
  if (typeof value === 'string') return exactly(Array.from(value).length);
  return value instanceof Uint8Array ? exactly(value.length) : scalarType.size;
}

/** Returns the worst-case cost of an expression, capped at UNBOUNDED. Without `types`, it uses those of cel-js and of the variables. */
export function estimateCost(
  root: CelNode,
  variables: ReadonlyMap<string, SizedType>,
  types?: ReadonlyMap<CelNode, RuleType>,
): number {
  return Math.min(new Estimator(variables, types).estimate(root, new Map()).cost, UNBOUNDED);
}

class Estimator {
  readonly #variables: ReadonlyMap<string, SizedType>;
  readonly #types: ReadonlyMap<CelNode, RuleType> | undefined;

  constructor(variables: ReadonlyMap<string, SizedType>, types: ReadonlyMap<CelNode, RuleType> | undefined) {
    this.#variables = variables;
    this.#types = types;
  }

  estimate(node: CelNode, scope: Scope): Estimate {
    const { op, args, meta } = node;
    const fold = foldOf(node);
    if (fold !== undefined) return this.#fold(fold, scope);
    if (meta.macro?.hasOperand !== undefined) return { cost: this.estimate(meta.macro.hasOperand, scope).cost };
    if (meta.macro?.bindCtx !== undefined) {
      const value = this.#sized(meta.macro['val'] as CelNode, scope);
      const inner = new Map(scope).set(meta.macro['var'] as string, value);
      const { cost, size, entry } = this.#sized(meta.macro['exp'] as CelNode, inner);
      return { cost: LIST_COST + value.cost + cost, size, entry };
    }
    if (isLiteral(node)) return { cost: 0, size: sizeOfLiteral(args) };
    switch (op) {
      case 'id':
        return { ...(scope.get(args as string) ?? { path: extended(noPath, args as string) }), cost: ACCESS_COST };
      case '.':
      case '.?':
      case '[]':
      case '[?]':
        return this.#access(node, scope);
      case '?:': {
        const [condition, first, second] = args as readonly [CelNode, CelNode, CelNode];
        const { cost } = this.estimate(condition, scope);
        const [a, b] = [this.#sized(first, scope), this.#sized(second, scope)];
        // `optional.none()` has the size of the type that the other branch gives it.
        const ofType = sizeOfType(this.#typeOf(node, undefined)) ?? unknownSize;
        const size = [a, b].map((each) => (each.size === unknownSize ? ofType : each.size)).reduce(unionOf);
        return { cost: cost + Math.max(a.cost, b.cost), size, entry: unionOfEntries(a, b) };
      }
      case 'list':
      case 'map': {
        const parts = (args as readonly CelNode[][]).flat().map((each) => this.#sized(each, scope));
        const sizes = parts.filter((_part, i) => op === 'list' || i % 2 === 1).map(({ size }) => size);
        const entry = sizes.reduce(unionOf, sizes[0] ?? exactly(0));
        return { cost: (op === 'list' ? LIST_COST : MAP_COST) + sum(parts), size: exactly(sizes.length), entry };
      }
      default: {
        const call = callOf(node);
        return call === undefined ? { cost: 0 } : this.#call(node, call, scope);
      }
    }
  }

  /**
   * As upstream, a path that starts at no variable is looked up in the first one, without its first step. An element of a computed
   * list therefore has the size of `self`.
   */
  #declared({ names, length }: Path = noPath): SizedType | undefined {
    const [first, ...steps] = names.slice(0, length);
    if (first === undefined) return undefined;
    return steps.reduce<SizedType | undefined>(
      (type, step) => (step === ITEMS ? type?.items : step === KEYS ? type?.keys : type?.fields?.get(step)),
      this.#variables.get(first) ?? this.#variables.values().next().value,
    );
  }

  #typeOf(node: CelNode, path: Path | undefined): RuleType {
    const inferred = this.#types?.get(node);
    if (inferred !== undefined) return inferred;
    const { kind = 'dyn', name = kind, valueType } = node.checkedType ?? {};
    if (kind !== 'dyn')
      return typeOf(kind === 'list' || kind === 'map' ? kind : name, typeOf(valueType?.name ?? 'dyn'));
    const declared = this.#variables.has(path?.names[0] ?? '') ? this.#declared(path) : undefined;
    const nameOf = (type: SizedType | undefined): string => (type?.kind === 'scalar' ? 'int' : (type?.kind ?? 'dyn'));
    return typeOf(nameOf(declared), typeOf(nameOf(declared?.items)));
  }

  #sized(node: CelNode, scope: Scope, estimate = this.estimate(node, scope)): Estimate & Sized {
    const { path } = estimate;
    const type = this.#typeOf(node, path);
    const declared = this.#declared(path);
    const size = estimate.size ?? declared?.size ?? sizeOfType(type) ?? unknownSize;
    return { ...estimate, node, type, size, itemSize: declared?.items?.size ?? unknownSize };
  }

  #access({ op, args }: CelNode, scope: Scope): Estimate {
    const [target, key] = args as readonly [CelNode, CelNode | string];
    const { cost, type, entry, path = noPath } = this.#sized(target, scope);
    if (op === '.') {
      // The name of a type, such as google.protobuf.Duration, is one identifier.
      if (path.names[0] === 'google') return { cost, path };
      const isFree = type.name === 'dyn' || type.name === 'optional';
      return { cost: cost + (isFree ? 0 : ACCESS_COST), path: extended(path, key as string) };
    }
    const total = cost + ACCESS_COST + (isNode(key) ? this.estimate(key, scope).cost : 0);
    if (op !== '[]' || type.name === 'optional') return { cost: total };
    const found = extended(path, ITEMS);
    return { cost: total, path: found, size: entry ?? this.#declared(found)?.size };
  }

  #call(node: CelNode, { name, operands: nodes }: Call, scope: Scope): Estimate {
    // The receiver comes last, which matters for the paths that the operands share.
    const isMethod = node.op === 'rcall' && !name.includes('.');
    const given = nodes.slice(isMethod ? 1 : 0).map((each) => this.#sized(each, scope));
    const operands = [...nodes.slice(0, isMethod ? 1 : 0).map((each) => this.#sized(each, scope)), ...given];
    const [first, second] = operands;
    const { cost, size } = estimateCall(name, operands, node.op === 'call');
    const total = sum(operands) + Math.min(cost, UNBOUNDED);
    if (name === 'dyn') return { cost: total, size: first?.size, entry: first?.entry };
    return { cost: total, size, entry: name === '+' && first && second ? unionOfEntries(first, second) : undefined };
  }

  #fold({ name, range, variables, bodies }: Fold, scope: Scope): Estimate {
    const found = this.estimate(range, scope);
    const { path = noPath } = found;
    const isList = this.#typeOf(range, path).name === 'list';
    const isOptional = name.startsWith('opt');
    const steps = variables.length === 1 ? [isList ? ITEMS : KEYS] : [isList ? INDICES : KEYS, ITEMS];
    const inner = new Map(scope);
    for (const [i, variable] of variables.entries())
      inner.set(variable, { cost: 0, path: isOptional ? undefined : extended(path, steps[i] ?? ITEMS) });
    const parts = bodies.map((body) => this.#sized(body, inner));
    // `sortBy` binds its range to a variable, whose path takes precedence.
    const bound = name === 'sortBy' ? this.#declared(path)?.size : undefined;
    const { cost, size, type } = this.#sized(range, scope, { ...found, size: bound ?? found.size });
    // The macro reads its receiver twice: `r.hasValue() ? optional.of(cel.bind(v, r.value(), body)) : optional.none()`.
    if (isOptional) return { cost: 2 * (cost + 1) + LIST_COST + sum(parts) + (name === 'optMap' ? 1 : 0) };
    const last = parts.at(-1);
    if (name === 'sortBy' && last !== undefined) {
      const keys = { ...last, size, type: typeOf('list', last.type) };
      const sorted = estimateCall('sort', [keys], false);
      const mapped = 2 * LIST_COST + 3 * ACCESS_COST + size.max * (APPEND_COST + last.cost);
      return { cost: cost + mapped + sorted.cost, size: sorted.size };
    }
    const own = foldCost(name, size.max);
    const element = (): Size => {
      const { path: at } = inner.get(variables[0] ?? '') ?? {};
      return this.#declared(at)?.size ?? sizeOfType(type.parameters[0] ?? type) ?? unknownSize;
    };
    const round = own.round + sum(parts) + (name === 'filter' ? ACCESS_COST : 0);
    const total = cost + own.result + Math.min(size.max * round, UNBOUNDED);
    if (/^(?:all|exists)/u.test(name)) return { cost: total };
    const entry = name.startsWith('transformMap') ? undefined : name === 'filter' ? element() : last?.size;
    return { cost: total, size, entry: entry && { min: 0, max: entry.max } };
  }
}
