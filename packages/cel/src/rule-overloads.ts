/** Resolves a call in a rule to its result type. */
import { celEnvironment, objectTypes } from './cel-environment.ts';
import { bool, commonType, dyn, int, isCompatible, string, typeOf, unbound, type RuleType } from './rule-type.ts';

/** Returns the result type, or undefined if no overload takes the operands. */
type Overloads = (a: RuleType, b: RuleType) => RuleType | undefined;

const summable = ['int', 'uint', 'double', 'google.protobuf.Duration', 'dyn'];
const ordered = [...summable, 'bool', 'string', 'bytes', 'google.protobuf.Timestamp'];

/** The element type if `type` can be a list or an optional, as `name` says. */
export function elementOf(name: 'list' | 'optional', type: RuleType): RuleType | undefined {
  if (type.name === 'dyn' || (type.name === 'null' && name === 'optional')) return dyn;
  return type.name === name ? (type.parameters[0] ?? dyn) : undefined;
}

const ofList =
  (result: (element: RuleType, other: RuleType) => RuleType | undefined, names?: readonly string[]): Overloads =>
  (list, other) => {
    const element = elementOf('list', list);
    return element === undefined || names?.includes(element.name) === false ? undefined : result(element, other);
  };
const ifCompatible = (a: RuleType, b: RuleType, result: RuleType): RuleType | undefined =>
  isCompatible(a, b) ? result : undefined;
const listOf = (element: RuleType): RuleType => typeOf('list', element);
const optionalOf = (element: RuleType): RuleType => typeOf('optional', element);
const equality: Overloads = (a, b) => ifCompatible(a, b, bool);
const ofSets = ofList((element, other) => ifCompatible(listOf(element), other, bool));
const extreme = ofList((element) => element, ordered);
const present = ofList((element) => listOf(elementOf('optional', element) ?? dyn));
const position = ofList((element, other) => ifCompatible(element, other, int));

/** Functions with type parameters. cel-js declares them more loosely than cel-go, or not at all. */
const generic: Readonly<Record<string, Overloads>> = {
  '==': equality,
  '!=': equality,
  in: (item, { name, parameters: [first = dyn] }) =>
    ['list', 'map', 'dyn'].includes(name) ? equality(item, first) : undefined,
  dyn: () => dyn,
  type: () => typeOf('type'),
  'sets.contains': ofSets,
  'sets.equivalent': ofSets,
  'sets.intersects': ofSets,
  min: extreme,
  max: extreme,
  sum: ofList((element) => element, summable),
  isSorted: ofList(() => bool, ordered),
  sort: ofList(listOf, ordered),
  distinct: ofList(listOf),
  first: ofList(optionalOf),
  last: ofList(optionalOf),
  join: ofList((_element, separator) => ifCompatible(separator, string, string), ['string', 'dyn']),
  unwrapOpt: present,
  'optional.unwrap': present,
  'optional.none': () => optionalOf(unbound),
  'optional.of': optionalOf,
  'optional.ofNonZeroValue': optionalOf,
  hasValue: (a) => elementOf('optional', a) && bool,
  value: (a) => elementOf('optional', a),
  or: (a, b) => elementOf('optional', a) && commonType(a, b),
  orValue(a, b) {
    const element = elementOf('optional', a);
    return element && commonType(element, b);
  },
};

/** The same for functions that also have overloads for other operands than lists. */
const genericForLists: Readonly<Record<string, Overloads>> = {
  '+': commonType,
  indexOf: position,
  lastIndexOf: position,
  flatten: ofList((element, depth) => listOf((depth === dyn && elementOf('list', element)) || dyn)),
  reverse: ofList(listOf),
  slice: ofList(listOf),
};

export interface TypedCall {
  readonly name: string;
  readonly form: 'function' | 'method' | 'operator';
  /** A method's receiver comes first. */
  readonly operands: readonly RuleType[];
}

/** Caches the answers of cel-js, so one instance should serve all rules of a schema. */
export class RuleOverloads {
  readonly #results = new Map<string, RuleType | undefined>();

  /** Undefined if no overload takes the operands. */
  resultOf(call: TypedCall): RuleType | undefined {
    const { name, form, operands } = call;
    const [a = dyn, b = dyn] = operands;
    const own = (Object.hasOwn(generic, name) && generic[name]) || (a.name === 'list' && genericForLists[name]);
    if (typeof own === 'function') return own(a, b);
    // No other function takes an object, unless a `dyn` operand turns out to be a list.
    if (operands.some(({ field }) => field !== undefined))
      return a.name === 'dyn' && form === 'method' ? dyn : undefined;
    const key = `${form} ${name} ${operands.map((each) => each.name).join(' ')}`;
    if (!this.#results.has(key)) this.#results.set(key, takesNull(call) ? declaredResultOf(call) : undefined);
    return this.#results.get(key);
  }
}

/** cel-go takes null for any message type, which cel-js does not. */
const declarationOf = ({ name }: RuleType): string => (name === 'null' ? 'dyn' : name);

/** Whether the call has an overload with a message type in place of its null operands. True if it has no such operand. */
function takesNull(call: TypedCall): boolean {
  if (call.operands.every(({ name }) => name !== 'null')) return true;
  return objectTypes.some((type) => {
    const operands = call.operands.map((each) => (each.name === 'null' ? typeOf(type) : each));
    return declaredResultOf({ ...call, operands }) !== undefined;
  });
}

/** Has cel-js check the call alone, with a variable for each operand. */
function declaredResultOf({ name, form, operands }: TypedCall): RuleType | undefined {
  const environment = celEnvironment([]);
  const names = operands.map((each, i) => {
    environment.registerVariable(`a${i}`, declarationOf(each));
    return `a${i}`;
  });
  const [first = '', ...rest] = names;
  const expressions = {
    function: `${name}(${names.join(', ')})`,
    method: `${first}.${name}(${rest.join(', ')})`,
    operator: rest.length === 0 ? `${name.charAt(0)}${first}` : names.join(` ${name} `),
  };
  const { valid, type = 'dyn' } = environment.check(expressions[form]);
  if (!valid) return undefined;
  if (form !== 'operator' || type === 'bool' || operands.every((each) => declarationOf(each) !== 'dyn'))
    return parseType(type);
  // Arithmetic on a `dyn` operand has a known result only if the other operand selects a single overload.
  return operands.find((each) => ['int', 'uint', 'double', 'string', 'bytes'].includes(each.name)) ?? dyn;
}

/** Reads a cel-js type such as `list<string>`. The key type of a map becomes `dyn`. */
function parseType(text: string): RuleType {
  const [, name = 'dyn', inner = 'dyn'] = /^([\w.]+)(?:<(.*)>)?$/u.exec(text) ?? [];
  // A single letter is a type parameter.
  if (name.length === 1) return dyn;
  if (name === 'map') return typeOf(name, dyn, parseType(inner.replace(/^\w+, /u, '')));
  return name === 'list' || name === 'optional' ? typeOf(name, parseType(inner)) : typeOf(name);
}
