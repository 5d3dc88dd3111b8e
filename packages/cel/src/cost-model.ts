/**
 * The cost model, in upstream's units (google/cel-go interpreter/runtimecost.go, k8s.io/apiserver/pkg/cel/library/cost.go). An
 * access or a call costs about 1; traversing a string or list costs more. The same formulas give the runtime cost
 * (`cost-meter.ts`) and the static estimate (`call-estimate.ts`).
 */

/** Runtime cost limit for one evaluation of an expression. */
export const PER_CALL_COST_MAX = 1_000_000;
/** Runtime cost budget for all rules of a custom resource, or for all validations of one policy binding. */
export const REQUEST_COST_MAX = 10_000_000;
/** Runtime cost budget for all `matchConditions` of a webhook or a policy. */
export const MATCH_CONDITIONS_COST_MAX = 2_500_000;
/** Limit on the estimated cost of one rule in a CustomResourceDefinition. */
export const RULE_ESTIMATE_MAX = 10_000_000;
/** Limit on the total estimated cost of the rules in one version of a CustomResourceDefinition. */
export const DEFINITION_ESTIMATE_MAX = 100_000_000;

export const ACCESS_COST = 1;
export const LIST_COST = 10;
export const MAP_COST = 30;
const CALL_COST = 1;
/** Cost per character of a traversed string. */
const TRAVERSAL_FACTOR = 0.1;
/** Cost per character of a regular expression. */
const PATTERN_FACTOR = 0.25;
/** Cost of one authorization check. Two checks fit within the per-call limit. */
const AUTHORIZATION_COST = 350_000;
/** The regular expression length assumed for every named format. */
const FORMAT_PATTERN_CHARACTERS = 128;

export type OperandKind = 'string' | 'bytes' | 'list' | 'map' | 'object' | 'scalar' | 'dyn';

/** An operand of a call: an actual value at run time, or its upper bound during estimation. */
export interface Operand {
  /** `dyn` means that the kind is unknown. */
  readonly kind: OperandKind;
  /** The number of characters, bytes, elements or entries; 1 for a scalar. */
  readonly size: number;
  /** The cost of traversing the whole value. */
  traversal(): number;
  /** The total length of the strings in a list. */
  characters(): number;
  /** The size of the operand as a regular expression: its length, or more if it compiles to a large program. */
  patternSize(): number;
}

export const mayBe = ({ kind }: Pick<Operand, 'kind'>, ...kinds: readonly OperandKind[]): boolean =>
  kind === 'dyn' || kinds.includes(kind);

export const charactersCost = (characters: number): number => Math.ceil(characters * TRAVERSAL_FACTOR);

/** `count` is the number of operands. If there is only one, `second` equals `first`. */
type CallCost = (first: Operand, second: Operand, count: number) => number;

const fixed =
  (cost: number): CallCost =>
  () =>
    cost;
const perCharacter: CallCost = ({ size }) => charactersCost(size);
const perCharacterTwice: CallCost = ({ size }) => Math.ceil(size * 2 * TRAVERSAL_FACTOR);
const traversal: CallCost = (list) => (list.kind === 'string' ? charactersCost(list.size) : list.traversal());
const pairs =
  (factor: number): CallCost =>
  (a, b) =>
    CALL_COST + a.size * b.size * factor;
// As upstream, add 1 to the text length so that matching against an empty string is not free.
const matching: CallCost = (text, pattern) =>
  charactersCost(text.size + 1) * Math.ceil(pattern.patternSize() * PATTERN_FACTOR);
const equality = (a: Operand, b: Operand): number => charactersCost(Math.min(a.size, b.size));
const isText = (operand: Operand): boolean => mayBe(operand, 'string', 'bytes');
/** The cost of parsing an operand that is passed as a string; 0 for an already parsed value. */
const textCost = (operand: Operand): number => (operand.kind === 'string' ? charactersCost(operand.size) : 0);
const order: CallCost = (a, b) => (isText(a) && isText(b) ? equality(a, b) : CALL_COST);
/** The length of the result of `join`. */
const joinedCharacters = (list: Operand, separator: Operand | undefined): number =>
  list.characters() + (separator?.size ?? 0) * Math.max(list.size - 1, 0);
const conversionFrom =
  (kind: OperandKind): CallCost =>
  (value) =>
    mayBe(value, kind) ? charactersCost(value.size) : CALL_COST;

/** The cost of a call that creates a list in this many steps. */
export const allocationCost = (steps: number): number => LIST_COST + CALL_COST + Math.ceil(steps);

const each = (names: string, cost: CallCost): readonly (readonly [string, CallCost])[] =>
  names.split(' ').map((name) => [name, cost] as const);

const callCosts: ReadonlyMap<string, CallCost> = new Map<string, CallCost>([
  ...each('&& ||', fixed(0)),
  ...each('== !=', equality),
  ...each('< <= > >=', order),
  ['+', (a, b) => (isText(a) && isText(b) ? charactersCost(a.size + b.size) : CALL_COST)],
  ['in', (_value, within) => (mayBe(within, 'list') ? within.size : CALL_COST)],
  ['string', conversionFrom('bytes')],
  ['bytes', conversionFrom('string')],
  ...each('startsWith endsWith', (_text, part) => charactersCost(part.size)),
  ['contains', (text, part) => charactersCost(text.size) * charactersCost(part.size)],
  ...each('matches find findAll', matching),
  ...each('isSorted sum max min indexOf lastIndexOf', traversal),
  ...each('url lowerAscii upperAscii substring trim ip cidr isIP isCIDR quantity isQuantity format', perCharacter),
  ...each('semver isSemver strings.quote', perCharacter),
  ...each('fieldSelector labelSelector', (_check, text) => LIST_COST + charactersCost(text.size) + text.size * 40),
  ...each('slice flatten reverse', ({ size }) => allocationCost(size)),
  ...each('distinct sort', ({ size }) => allocationCost(2 * size * size)),
  ['lists.range', fixed(allocationCost(0))],
  ['jsonpatch.escapeKey', perCharacter],
  ...each('ip.isCanonical replace split', perCharacterTwice),
  // The cost is proportional to the length of the result.
  [
    'join',
    (list, separator, count) =>
      Math.ceil(joinedCharacters(list, count > 1 ? separator : undefined) * 2 * TRAVERSAL_FACTOR),
  ],
  ['containsIP', (_cidr, ip) => CALL_COST + textCost(ip)],
  ['containsCIDR', (_cidr, cidr) => 3 * CALL_COST + textCost(cidr)],
  ...each('sets.contains sets.intersects', pairs(1)),
  ['sets.equivalent', pairs(2)],
  ['validate', (_format, text) => charactersCost(text.size) * FORMAT_PATTERN_CHARACTERS * PATTERN_FACTOR],
  ['check', fixed(AUTHORIZATION_COST)],
]);

/** Whether the function has its own cost formula. All other functions cost 1. */
export const isPriced = (name: string): boolean => callCosts.has(name);

/** The cost of a call, excluding the evaluation of its operands. `name` is as returned by `callOf`. */
export function callCost(name: string, operands: readonly Operand[]): number {
  const cost = callCosts.get(name);
  const [first, second = first] = operands;
  if (cost === undefined || first === undefined || second === undefined) return CALL_COST;
  return cost(first, second, operands.length);
}

/** The overhead of a comprehension macro, excluding the expressions passed to it. */
interface LoopCost {
  /** The cost of the loop condition, per element. */
  readonly condition: number;
  /** The cost of reading the accumulator, per element. */
  readonly step: number;
  readonly result: number;
}

/** The cost of appending one element, which cel-go expands to `accumulator + [element]`. */
export const APPEND_COST = ACCESS_COST + LIST_COST + CALL_COST;
/** The cost of incrementing the counter of `exists_one`. */
export const COUNT_COST = ACCESS_COST + CALL_COST;

export const loopCosts = {
  all: { condition: 2, step: ACCESS_COST, result: ACCESS_COST },
  exists: { condition: 3, step: ACCESS_COST, result: ACCESS_COST },
  exists_one: { condition: 0, step: 0, result: ACCESS_COST + CALL_COST },
  /** For `map` and `filter`, whose steps are charged separately. */
  list: { condition: 0, step: 0, result: ACCESS_COST },
} as const satisfies Record<string, LoopCost>;

/** The overhead of a comprehension macro: `result` is charged once, `round` per element. `size` is the size of the range. */
export function foldCost(name: string, size: number): { readonly result: number; readonly round: number } {
  switch (name) {
    case 'all':
    case 'exists': {
      const { condition, step, result } = loopCosts[name];
      return { result, round: condition + step };
    }
    case 'exists_one':
    case 'existsOne':
      return { result: loopCosts.exists_one.result, round: COUNT_COST };
    case 'transformMap':
      return { result: ACCESS_COST + MAP_COST, round: 2 * ACCESS_COST + CALL_COST };
    case 'transformMapEntry':
      return { result: ACCESS_COST + MAP_COST, round: ACCESS_COST + CALL_COST };
    case 'sortBy':
      return { result: ACCESS_COST + 3 * LIST_COST, round: APPEND_COST + 2 * size };
    case 'optMap':
    case 'optFlatMap':
      return { result: CALL_COST, round: LIST_COST + 2 * CALL_COST };
    default:
      return { result: ACCESS_COST + LIST_COST, round: APPEND_COST };
  }
}
