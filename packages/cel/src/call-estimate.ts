/**
 * The estimated cost of a call and the size of its result (k8s.io/apiserver/pkg/cel/library/cost.go, google/cel-go checker/cost.go and
 * ext/lists.go). The cost is that of `cost-model.ts` for the largest operands, except where upstream estimates another.
 */
import { isLiteral, type CelNode } from './cel-ast.ts';
import { allocationCost, callCost, charactersCost, type Operand, type OperandKind } from './cost-model.ts';
import { dyn, type RuleType } from './rule-type.ts';
import { exactly, UNBOUNDED, unknownSize, type Size } from './sized-type.ts';

/** An operand with its static type and size bounds. */
export interface Sized {
  readonly node?: CelNode;
  readonly type: RuleType;
  readonly size: Size;
  /** The size of a list's elements, if the schema declares it. */
  readonly itemSize: Size;
}

/** Without a size, the result has that of its type. */
interface CallEstimate {
  readonly cost: number;
  readonly size?: Size | undefined;
}

const absent: Sized = { type: dyn, size: exactly(0), itemSize: exactly(0) };
const kinds: readonly OperandKind[] = ['string', 'bytes', 'list', 'map', 'dyn'];
const overloaded: ReadonlySet<string> = new Set('+ < <= > >= in string bytes'.split(' '));
/** The cost of comparing two values of these types with `==`. */
const equalityCosts: ReadonlyMap<string, number> = new Map([
  ['net.IP', 1],
  ['net.CIDR', 1],
  ['kubernetes.Quantity', 1],
  ['kubernetes.Semver', 1],
  ['kubernetes.NamedFormat', 7],
]);

const sizeOf = (min: number, max: number): Size => ({ min: Math.min(min, UNBOUNDED), max: Math.min(max, UNBOUNDED) });
const hasTexts = ({ parameters: [item] }: RuleType): boolean => item?.name === 'string' || item?.name === 'bytes';
const mayBe = ({ type }: Sized, name: string): boolean => type.name === name || type.name === 'dyn';

function operandOf({ type, size: { max }, itemSize }: Sized): Operand {
  return {
    kind: kinds.find((each) => each === type.name) ?? 'scalar',
    size: max,
    traversal: () =>
      type.name === 'list' ? max * (1 + (hasTexts(type) ? charactersCost(itemSize.max) : 0)) : charactersCost(max),
    characters: () => max * itemSize.max,
    patternSize: () => max,
  };
}

/** The value of an integer literal. */
function literalOf({ node }: Sized): number | undefined {
  if (node === undefined || !isLiteral(node)) return undefined;
  const magnitude = Math.min(Number(node.op === 'value' ? node.args : (node.args as CelNode).args), UNBOUNDED);
  if (Number.isNaN(magnitude)) return undefined;
  return node.op === 'value' ? magnitude : -magnitude;
}

const countOf = (operand: Sized, otherwise: number): number => Math.max(literalOf(operand) ?? otherwise, 0);
/** Upstream computes sizes as unsigned integers. */
const unsigned = (count: number): number => (count < 0 ? UNBOUNDED : count);
const listOf = (size: Size, factor = 1): CallEstimate => ({ cost: allocationCost(size.max * factor), size });

/** One bound on the length of the result of `replace()`. `isKept` says that no replacement moves the length toward that bound. */
function replacedLength(text: number, from: number, to: number, isKept: boolean): number {
  if (from === 0) return (text + 1) * to + text;
  return isKept ? text : Math.ceil(text / from) * to;
}

/** `isGlobal` is true for `f(a, b)`, and false for `a.f(b)` and operators. */
export function estimateCall(name: string, operands: readonly Sized[], isGlobal: boolean): CallEstimate {
  const [a = absent, b = absent, c = absent] = operands;
  const { min, max } = a.size;
  // Of the overloads that `dyn` operands fit, the most expensive counts, and the one for numbers or maps costs 1.
  const isOpen = overloaded.has(name) && (name === 'in' ? [b] : operands).every(({ type }) => type.name === 'dyn');
  const cost = Math.max(callCost(name, operands.map(operandOf)), isOpen ? 1 : 0);
  switch (name) {
    case '+': {
      const isSized = ['string', 'bytes', 'list'].some((each) => mayBe(a, each) && mayBe(b, each));
      return { cost, size: isSized ? sizeOf(min + b.size.min, max + b.size.max) : undefined };
    }
    case '==':
      if (a.type.name !== b.type.name) return { cost };
      if (a.type.name === 'kubernetes.URL') return { cost: b.size === unknownSize ? 1 : charactersCost(b.size.max) };
      return { cost: equalityCosts.get(a.type.name) ?? cost };
    case 'lowerAscii':
    case 'upperAscii':
    case 'substring':
    case 'trim':
    case 'url':
    case 'jsonpatch.escapeKey':
      return { cost, size: { min, max } };
    case 'replace': {
      const [from, to] = [b.size, c.size];
      const shortest = replacedLength(min, from.max, to.min, from.max <= to.min);
      return { cost, size: sizeOf(shortest, replacedLength(max, from.min, to.max, to.max <= from.min)) };
    }
    case 'split':
      return { cost, size: sizeOf(0, unsigned(literalOf(c) ?? max)) };
    case 'join': {
      const [fewest, most] = [Math.max(min - 1, 0), Math.max(max - 1, 0)];
      const size = sizeOf(fewest * b.size.min, (a.type.name === 'list' ? max * a.itemSize.max : 0) + most * b.size.max);
      return { cost: charactersCost(size.max), size };
    }
    case 'find':
    case 'findAll':
      return { cost, size: sizeOf(0, max) };
    case 'matches':
      return { cost: isGlobal ? 1 : cost };
    case 'strings.quote':
      return { cost, size: sizeOf(min + 2, 2 * max + 2) };
    case 'bytes':
      return mayBe(a, 'string') ? { cost, size: sizeOf(min, 4 * max) } : { cost };
    case 'string':
      return mayBe(a, 'bytes') ? { cost, size: sizeOf(Math.floor(min / 4), max) } : { cost };
    case 'ip':
      return { cost: isGlobal ? cost : 1 };
    // The estimate assumes IPv6 addresses.
    case 'containsIP':
    case 'containsCIDR':
      return { cost: (name === 'containsIP' ? 4 : 7) + (mayBe(b, 'string') ? charactersCost(b.size.max) : 0) };
    case 'lists.range':
      return listOf(exactly(countOf(a, UNBOUNDED)));
    case 'slice':
      return listOf(exactly(unsigned(countOf(c, max) - countOf(b, 0))));
    case 'reverse':
      return listOf(a.size);
    case 'flatten':
      return listOf(a.size, b === absent ? 1 : countOf(b, UNBOUNDED));
    // Upstream also takes the number of comparisons as the size of the result.
    case 'distinct':
    case 'sort':
      return listOf(sizeOf(min * min, max * max), name === 'sort' && hasTexts(a.type) ? 2.1 : 2);
    default:
      return { cost };
  }
}
