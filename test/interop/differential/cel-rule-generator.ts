/** Generates well-typed CEL expressions that combine every function, operator and macro of CRD rules. */
import type { JsonSchema } from '@naru/api';
import type { SeededRandom } from '@naru/testkit';

/**
 * The forms of an expression by its type, separated by semicolons. `<int>` is an operand, and `@int` declares a variable for the
 * operands after it. `T` and `U` stand for any type, `N` for a number and `C` for a comparable type.
 */
const grammar: Readonly<Record<string, string>> = {
  T: `(<bool> ? <T> : <T>); <list:T>[<int>]; <list:T>[0]; <map:T>[<string>]; <map:T>.key; <opt:T>.value(); <opt:T>.orValue(<T>)`,
  N: `(<N> + <N>); (<N> - <N>); (<N> * <N>); (<N> / <N>); <list:N>.sum()`,
  C: `<list:C>.min(); <list:C>.max()`,
  bool: `true; (!<bool>); (<bool> && <bool>); (<bool> || <bool>); (<T> == <T>); (<T> != <T>); (<C> < <C>); (<C> <= <C>); (<C> > <C>);
    (<C> >= <C>); (<int> < <double>); (<T> in <list:T>); (<string> in <map:T>); has(<map:T>.key); has(<item>.name); <opt:T>.hasValue();
    (<list:T> == <list:T>); (<map:T> != <map:T>); (<opt:T> == <opt:T>); (<dyn> == <T>); (<dyn> < <C>); (<dyn> > <dyn>); (<T> in <dyn>);
    (type(<T>) == string);
    (type(<T>) != google.protobuf.Duration); (<opt:C> == <opt:C>); (type(<dyn>) == type(<T>)); (<item> != null); (dyn(<dyn> + <dyn>) == <dyn>); ((<dyn> + <string>) == <string>);
    ((<int> + <dyn>) == <int>); <dyn>.matches('^a+$'); <dyn>.contains(<string>); (<dyn>.indexOf(<string>) == 1); <dyn>.all(@dyn, <bool>);
    <list:T>.all(@T, <bool>); <list:T>.exists(@T, <bool>); <list:T>.exists_one(@T, <bool>); <list:item>.all(@item, <bool>);
    <map:T>.all(@string, <bool>); <map:T>.exists(@string, <bool>); <map:T>.exists_one(@string, <bool>);
    <list:T>.all(@int, @T, <bool>); <list:T>.exists(@int, @T, <bool>); <list:T>.existsOne(@int, @T, <bool>);
    <map:T>.all(@string, @T, <bool>); <map:T>.exists(@string, @T, <bool>); <map:T>.exists_one(@string, @T, <bool>);
    <list:C>.isSorted(); sets.contains(<list:T>, <list:T>); sets.intersects(<list:T>, <list:T>); sets.equivalent(<list:T>, <list:T>);
    <string>.contains(<string>); <string>.startsWith(<string>); <string>.endsWith(<string>); <string>.matches('^[a-z]+(-[a-z]+)*$');
    <string>.matches(<string>); matches(<string>, 'a+'); bool(<string>.trim()); isURL(<string>); isIP(<string>); isCIDR(<string>);
    isQuantity(<string>); isSemver(<string>); isSemver(<string>, true); ip.isCanonical(<string>); <ip>.isLoopback(); <ip>.isUnspecified();
    <ip>.isGlobalUnicast(); <ip>.isLinkLocalUnicast(); <ip>.isLinkLocalMulticast(); <cidr>.containsIP(<ip>); <cidr>.containsIP(<string>);
    <cidr>.containsCIDR(<cidr>); <cidr>.containsCIDR(<string>); <quantity>.isInteger(); <quantity>.isLessThan(<quantity>);
    <quantity>.isGreaterThan(<quantity>); <semver>.isLessThan(<semver>); <semver>.isGreaterThan(<semver>); (<ip> == <ip>);
    (<ip> != <ip>); (<cidr> == <cidr>); (<quantity> == <quantity>); (<quantity> != <quantity>); (<semver> == <semver>); (<url> == <url>);
    (<url> != <url>); (<format> == <format>); (<uint> > <uint>)`,
  int: `2; 7; (-<int>); (<int> % <int>); size(<string>); <bytes>.size(); size(<list:T>); <map:T>.size(); int(<string>.trim()); int(<double>);
    int(<dyn>); int(<timestamp>); <string>.indexOf(<string>); <string>.lastIndexOf(<string>, <int>); <list:C>.indexOf(<C>);
    <list:C>.lastIndexOf(<C>); <timestamp>.getFullYear(); <timestamp>.getDayOfWeek('UTC'); <duration>.getSeconds(); <ip>.family();
    <cidr>.prefixLength(); <quantity>.asInteger(); sign(<quantity>); <quantity>.compareTo(<quantity>); <semver>.major(); <semver>.minor();
    <semver>.patch(); <semver>.compareTo(<semver>); <item>.count`,
  uint: `1u; uint(<int>)`,
  double: `1.5; double(<int>); double(<string>.trim()); <quantity>.asApproximateFloat()`,
  string: `''; 'a'; 'a longer text, of more than 20 characters'; (<string> + <string>); string(<C>); string(<dyn>); string(<ip>);
    string(<cidr>); <string>.lowerAscii(); <string>.upperAscii(); <string>.trim(); <string>.substring(1); <string>.substring(<int>, <int>);
    <string>.charAt(<int>); <string>.replace(<string>, <string>); <string>.replace('ab', 'c'); <string>.replace('a', 'bcd', <int>);
    <string>.find('[0-9]+'); <string>.find(<string>); <list:string>.join(); <list:string>.join(<string>); strings.quote(<string>);
    '%s and %d'.format([<string>, <int>]); <url>.getScheme(); <url>.getHost(); <url>.getHostname(); <url>.getPort(); <url>.getEscapedPath();
    <item>.name`,
  bytes: `b'abc'; bytes(<string>); (<bytes> + <bytes>)`,
  timestamp: `timestamp('2020-01-01T00:00:00Z'); (<timestamp> + <duration>); (<timestamp> - <duration>)`,
  duration: `duration('1h'); (<timestamp> - <timestamp>); (<duration> + <duration>); <list:duration>.sum()`,
  dyn: `dyn(<T>); dyn(<list:T>); dyn(<map:T>); dyn(<list:list:T>.flatten(2)); <dyn>.name; <dyn>[0]; <dyn>['key']`,
  ip: `ip(<string>); <cidr>.ip()`,
  cidr: `cidr(<string>); <cidr>.masked()`,
  url: `url(<string>)`,
  quantity: `quantity(<string>); quantity(<dyn>); <quantity>.add(<quantity>); <quantity>.sub(<int>)`,
  semver: `semver(<string>); semver(<string>, true)`,
  format: `format.dns1123Label(); format.uuid(); format.named(<string>).value()`,
  'list:T': `[<T>]; [<T>, <T>, <T>]; (<list:T> + <list:T>); (<bool> ? <list:T> : []); <list:T>.filter(@T, <bool>); <list:U>.map(@U, <T>);
    <list:U>.map(@U, <bool>, <T>); <map:U>.map(@string, <T>); <list:U>.transformList(@int, @U, <T>);
    <map:U>.transformList(@string, @U, <bool>, <T>); <opt:list:T>.orValue([]); optional.unwrap([<opt:T>]); [<opt:T>].unwrapOpt();
    <list:T>.reverse(); <list:T>.distinct(); <list:T>.slice(1, 3); <list:T>.slice(<int>, <int>); <list:T>.sortBy(@T, <C>);
    <list:list:T>.flatten()`,
  'list:C': `<list:C>.sort()`,
  'list:int': `lists.range(<int>)`,
  'list:string': `<string>.split('/'); <string>.split(<string>, <int>); <string>.findAll('[a-z]+'); <string>.findAll(<string>, <int>);
    <map:T>.filter(@string, <bool>); <url>.getQuery()[<string>]; <item>.tags`,
  'map:T': `{<string>: <T>}; {'a': <T>, 'b': <T>}; <map:U>.transformMap(@string, @U, <T>); <map:U>.transformMap(@string, @U, <bool>, <T>);
    <list:U>.transformMapEntry(@int, @U, {<string>: <T>}); <map:U>.transformMapEntry(@string, @U, <bool>, <map:T>)`,
  'opt:T': `optional.of(<T>); optional.ofNonZeroValue(<T>); (<bool> ? <opt:T> : optional.none()); <opt:T>.or(<opt:T>); <list:T>[?<int>];
    <map:T>[?<string>]; <map:T>.?key; <list:T>.first(); <list:T>.last(); <opt:U>.optMap(@U, <T>); <opt:U>.optFlatMap(@U, <opt:T>);
    <opt:list:T>[0]; <opt:map:T>.key`,
  'opt:list:string': `<format>.validate(<string>)`,
};

const numbers = ['int', 'double'];
const comparable = [...numbers, 'string', 'string', 'bytes', 'timestamp', 'duration'];
const any = [...comparable, 'int', 'string', 'bool', 'item', 'item', 'list:string'];
const classes: Readonly<Record<string, readonly string[]>> = { T: any, U: any, N: numbers, C: comparable };
const operandsAndVariables = /<([\w:]+)>|@([\w:]+)/gu;
const isSimple = (form: string): boolean => (form.match(operandsAndVariables)?.length ?? 0) <= 1;

interface Term {
  readonly text: string;
  readonly type: string;
}

/** The forms of a type, with the type parameter of the result filled in. */
function formsOf(type: string): string[] {
  return Object.entries(grammar).flatMap(([result, text]) => {
    const forms = text.split(/;\s+/u);
    const [, prefix = '', parameter] = /^(.*)([TNC])$/u.exec(result) ?? [];
    if (parameter === undefined) return result === type ? forms : [];
    const argument = type.slice(prefix.length);
    const fits = parameter === 'T' ? !argument.includes('opt:') : classes[parameter]?.includes(argument) === true;
    return type.startsWith(prefix) && fits ? forms.map((form) => withTypes(form, { [parameter]: argument })) : [];
  });
}

const withTypes = (form: string, types: Readonly<Record<string, string>>): string =>
  form.replaceAll(/(?<=[<:@])[TUNC]\b/gu, (parameter) => types[parameter] ?? parameter);

/** An object with the title `item` has that type. No expression has the type of another object. */
function typeOf({ type, format, title, items, additionalProperties }: JsonSchema & { title?: string }): string {
  if (items !== undefined) return `list:${typeOf(items)}`;
  if (typeof additionalProperties === 'object') return `map:${typeOf(additionalProperties)}`;
  const names = { integer: 'int', number: 'double', boolean: 'bool', byte: 'bytes', 'date-time': 'timestamp' };
  const name = title ?? format ?? type ?? 'dyn';
  return (names as Readonly<Record<string, string>>)[name] ?? name;
}

/** A value and its fields at any depth. */
function termsOf(text: string, schema: JsonSchema): Term[] {
  const fields = Object.entries(schema.properties ?? {}).flatMap(([name, each]) => [
    ...termsOf(`${text}.${name}`, each),
    ...termsOf(`${text}.?${name}`, each).map((term) => ({ text: term.text, type: `opt:${term.type}` })),
  ]);
  return [{ text, type: typeOf(schema) }, ...fields];
}

export class RuleGenerator {
  readonly #random: SeededRandom;
  readonly #terms: readonly Term[];
  readonly #item: JsonSchema;
  readonly #forms = new Map<string, readonly string[]>();

  /** `self` must have at most one `item`, because two objects never have the same type. */
  constructor(random: SeededRandom, self: JsonSchema, item: JsonSchema) {
    this.#random = random;
    this.#terms = termsOf('self', self);
    this.#item = item;
  }

  /** An expression that reads `self`. */
  generate(type: string): string {
    for (let attempt = 0; attempt < 1000; attempt++) {
      const text = this.#expression(type, this.#random.integer(1, 4), []);
      if (text?.includes('self') === true && text.length < 400) return text;
    }
    throw new Error(`found no expression of type ${type}`);
  }

  /** Undefined if it finds none. Below depth 0, only terms and the simplest forms are left. */
  #expression(type: string, depth: number, locals: readonly Term[]): string | undefined {
    const random = this.#random;
    for (const terms of [locals, this.#terms]) {
      const fitting = terms.filter((each) => each.type === type);
      if (fitting.length > 0 && random.chance(depth > 0 ? 0.25 : 0.85)) return random.pick(fitting).text;
    }
    if (depth < -2) return undefined;
    const forms =
      this.#forms.get(`${depth > 0} ${type}`) ?? formsOf(type).filter((form) => depth > 0 || isSimple(form));
    this.#forms.set(`${depth > 0} ${type}`, forms);
    return forms.length === 0 ? undefined : this.#filled(random.pick(forms), depth - 1, locals);
  }

  #filled(generic: string, depth: number, outer: readonly Term[]): string | undefined {
    const chosen = Object.entries(classes).map(([name, types]) => [name, this.#random.pick(types)] as const);
    const form = withTypes(generic, Object.fromEntries(chosen));
    const locals = [...outer];
    let isComplete = true;
    const text = form.replaceAll(operandsAndVariables, (_match, operand?: string, variable?: string) => {
      if (variable !== undefined) {
        const name = `v${locals.length}`;
        locals.push(...(variable === 'item' ? termsOf(name, this.#item) : [{ text: name, type: variable }]));
        return name;
      }
      const attempt = (): string | undefined => this.#expression(operand ?? '', depth, locals);
      const found = isComplete ? (attempt() ?? attempt()) : undefined;
      isComplete = found !== undefined;
      return found ?? '';
    });
    return isComplete ? text : undefined;
  }
}
