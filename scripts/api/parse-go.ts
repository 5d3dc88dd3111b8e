/** Reads the type declarations of a Go package, with their struct tags and `// +marker` comments. It relies on gofmt's layout. */
import type { FieldFacts, TypeFacts } from './facts.ts';

type Markers = readonly string[];

interface Declaration {
  readonly name: string;
  readonly markers: Markers;
  /** What follows the name on its line. */
  readonly rest: string;
  readonly members: { readonly markers: Markers; readonly line: string }[];
}

const predeclared = /^(?:string|bool|byte|u?int(?:8|32|64)?|float(?:32|64)|map|any|interface)$/u;

/** `core.v1` for `k8s.io/api/core/v1`, and `runtime` for `k8s.io/apimachinery/pkg/runtime`. */
export const packageNameOf = (path: string): string =>
  path
    .split('/')
    .slice(/\/v\d\w*$/u.test(path) ? -2 : -1)
    .join('.');

const valuesOf = (markers: Markers, name: string): string[] =>
  markers.filter((each) => each.startsWith(`${name}=`)).map((each) => each.slice(name.length + 1));

const tagOf = (tags: string, name: string): string | undefined => tags.split(`${name}:"`)[1]?.split('"')[0];

const withoutUnset = (object: Record<string, unknown>): object =>
  Object.fromEntries(
    Object.entries(object).filter(([, value]) => value !== undefined && !(Array.isArray(value) && value.length === 0)),
  );

const flag = (isSet: boolean): true | undefined => isSet || undefined;

function declarationsIn(source: string): Declaration[] {
  const declarations: Declaration[] = [];
  let markers: string[] = [];
  let struct: Declaration | undefined;
  for (const line of source.split('\n').map((each) => each.trim())) {
    if (line.startsWith('//')) {
      const comment = line.slice(2).trim();
      if (comment.startsWith('+')) markers.push(comment.slice(1));
      continue;
    }
    const [, name, rest = ''] = /^type (\w+) (?:= )?(.+)$/u.exec(line) ?? [];
    if (line === '}') struct = undefined;
    else if (struct !== undefined && line !== '') struct.members.push({ markers, line });
    else if (name !== undefined) {
      declarations.push({ name, markers, rest, members: [] });
      if (rest === 'struct {') struct = declarations.at(-1);
    }
    markers = [];
  }
  return declarations;
}

/** The string constants of a package, by name. They may be defined as constants of the core group. */
function constantsIn(
  sources: readonly string[],
  core?: ReadonlyMap<string, { readonly value: string }>,
): Map<string, { readonly type: string; readonly value: string }> {
  const pattern = /^(?:const |\t)(\w+) +(?:(\w+) +)?= (?:(\w+)\()?("[^"\n]*"|[\w.]+)\)?(?: *\/\/.*)?$/gmu;
  const found = sources.flatMap((source) => [...source.matchAll(pattern)]);
  const texts = new Map(found.map(([, name = '', , , value = '']) => [name, value]));
  const resolve = (text: string): string => {
    if (text.startsWith('"')) return text.slice(1, -1);
    const [name = '', inCore] = text.split('.');
    return inCore === undefined ? resolve(texts.get(name) ?? '""') : (core?.get(inCore)?.value ?? '');
  };
  return new Map(
    found.map(([, name = '', type, conversion, value = '']) => [
      name,
      { type: type ?? conversion ?? '', value: resolve(value) },
    ]),
  );
}

class GoFile {
  readonly #package: string;
  readonly #imports = new Map<string, string>();
  readonly #constants: ReturnType<typeof constantsIn>;

  constructor(packageName: string, source: string, constants: ReturnType<typeof constantsIn>) {
    this.#package = packageName;
    this.#constants = constants;
    for (const [, alias, path = ''] of source.matchAll(/^(?:import |\t)(?:(\w+) )?"([\w./-]+)"$/gmu))
      this.#imports.set(alias ?? path.split('/').at(-1) ?? '', packageNameOf(path));
  }

  typeOf({ name, markers, rest, members }: Declaration): TypeFacts {
    if (!rest.startsWith('struct')) {
      const isEnum = markers.some((each) => each === 'enum' || each === 'k8s:enum');
      const values = [...this.#constants.values()].filter(({ type }) => type === name);
      return withoutUnset({
        type: this.#qualified(rest.split(' ')[0] ?? ''),
        [isEnum ? 'enum' : 'values']: [...new Set(values.map(({ value }) => value))].toSorted(),
        isMessage: flag(markers.includes('protobuf.nullable=true')),
      });
    }
    const fields = members.flatMap((each) => this.#fieldOf(each.line, each.markers) ?? []);
    return withoutUnset({
      mapType: valuesOf(markers, 'structType')[0],
      unions: unionsOf(markers, fields),
      fields: Object.fromEntries(fields.map(({ name: key, facts }) => [key, facts])),
    });
  }

  #qualified(type: string): string {
    return type.replaceAll(/\w+(?:\.\w+)?/gu, (word) => {
      const [alias = '', name] = word.split('.');
      if (name !== undefined) return `${this.#imports.get(alias) ?? alias}.${name}`;
      return predeclared.test(word) ? word : `${this.#package}.${word}`;
    });
  }

  /** Undefined for a field that JSON does not have. */
  #fieldOf(line: string, markers: Markers): Field | undefined {
    const [code = '', tags = ''] = line.split('`');
    const words = (code.split('//')[0] ?? '').trim().split(/ +/u);
    const type = words.at(-1) ?? '';
    const goName = words.length > 1 ? (words[0] ?? '') : (/\w+$/u.exec(type)?.[0] ?? '');
    const [jsonName = '', ...options] = tagOf(tags, 'json')?.split(',') ?? [];
    if (jsonName === '-' || (jsonName === '' && words.length > 1)) return undefined;
    const inline = jsonName === '';
    const omitempty = options.includes('omitempty');
    const [preset] = valuesOf(markers, 'default');
    const constant = /^ref\((\w+)\)$/u.exec(preset ?? '')?.[1];
    const facts = withoutUnset({
      type: this.#qualified(type),
      id: Number(tagOf(tags, 'protobuf')?.split(',')[1]) || undefined,
      inline: flag(inline),
      omitempty: flag(omitempty && !inline),
      omitzero: flag(options.includes('omitzero')),
      required: flag(!inline && (markers.includes('required') || !(omitempty || markers.includes('optional')))),
      default:
        constant === undefined ? preset && (JSON.parse(preset) as unknown) : this.#constants.get(constant)?.value,
      listType: valuesOf(markers, 'listType')[0],
      listMapKeys: valuesOf(markers, 'listMapKey'),
      mapType: valuesOf(markers, 'mapType')[0] ?? valuesOf(markers, 'structType')[0],
      patchStrategy: tagOf(tags, 'patchStrategy'),
      patchMergeKey: tagOf(tags, 'patchMergeKey'),
      featureGates: valuesOf(markers, 'featureGate').flatMap((each) => each.split(',')),
    }) as FieldFacts;
    return { name: inline ? goName : jsonName, goName, markers, facts };
  }
}

interface Field {
  readonly name: string;
  readonly goName: string;
  readonly markers: Markers;
  readonly facts: FieldFacts;
}

function unionsOf(markers: Markers, fields: readonly Field[]): TypeFacts['unions'] {
  const discriminator = fields.find((each) => each.markers.includes('unionDiscriminator'));
  const members = fields.filter((each) => markers.includes('union') && each !== discriminator);
  if (members.length === 0) return undefined;
  const union = { fields: members.map(({ name, goName }) => ({ fieldName: name, discriminatorValue: goName })) };
  return [discriminator === undefined ? union : { discriminator: discriminator.name, ...union }];
}

/** The types that the files of one package declare, by qualified name. */
export function parsePackage(
  packageName: string,
  sources: readonly string[],
  coreSources: readonly string[] = [],
): Record<string, TypeFacts> {
  const constants = constantsIn(sources, constantsIn(coreSources));
  return Object.fromEntries(
    sources.flatMap((source) => {
      const file = new GoFile(packageName, source, constants);
      return declarationsIn(source).map((each) => [`${packageName}.${each.name}`, file.typeOf(each)]);
    }),
  );
}
