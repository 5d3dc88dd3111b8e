/** The protobuf messages, in the JSON format of protobufjs. A field has its JSON name, and a message its type's qualified name. */
import type { Facts, FieldFacts, TypeFacts } from './facts.ts';
import { parseType, zeroOf } from './field-types.ts';

interface Namespace {
  nested?: Record<string, object>;
}

const scalars: Readonly<Record<string, string>> = { '[]byte': 'bytes', float64: 'double' };

function typeOf(facts: Facts, expression: string): object {
  const { type, container, element = '' } = parseType(expression);
  if (container !== undefined)
    return { ...typeOf(facts, element), ...(container === 'map' ? { keyType: 'string' } : { rule: 'repeated' }) };
  const named = facts[type];
  if (named === undefined) return { type: scalars[type] ?? type };
  return named.type === undefined || named.isMessage === true ? { type: `.${type}` } : typeOf(facts, named.type);
}

/** protobufjs reserves names that start with `$`, so such a field has its JSON name in the option `key`. */
function fieldOf(facts: Facts, key: string, field: FieldFacts): [string, object] {
  const options = {
    ...(field.inline === true && { inline: true }),
    ...(zeroOf(facts, field) === 'omitted' && { omitempty: true }),
    ...(key.startsWith('$') && { key }),
  };
  const hasOptions = Object.keys(options).length > 0;
  return [key.replace('$', ''), { id: field.id, ...typeOf(facts, field.type), ...(hasOptions && { options }) }];
}

/** Undefined for a type without a message, such as a Table. */
function messageOf(facts: Facts, { fields, type = '', isMessage }: TypeFacts): object | undefined {
  if (fields === undefined)
    return (
      isMessage && { edition: 'proto2', fields: { items: { id: 1, ...typeOf(facts, type) } }, options: { list: true } }
    );
  const numbered = Object.entries(fields).filter(([, { id }]) => id !== undefined);
  if (numbered.length === 0 && Object.keys(fields).length > 0) return undefined;
  return {
    edition: 'proto2',
    fields: Object.fromEntries(numbered.map(([name, field]) => fieldOf(facts, name, field))),
  };
}

export function compileMessages(facts: Facts): Namespace {
  const root: Namespace = {};
  for (const [name, type] of Object.entries(facts)) {
    const message = messageOf(facts, type);
    if (message === undefined) continue;
    const parent = name.split('.').reduce<Namespace>((at, each) => ((at.nested ??= {})[each] ??= {}), root);
    Object.assign(parent, message);
  }
  return root;
}
