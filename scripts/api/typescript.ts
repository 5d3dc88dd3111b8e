/** The TypeScript types of the models. */
import type { FieldType, Schemas } from '../../packages/api/src/schema.ts';

function typeOf(type: FieldType): string {
  switch (type.type) {
    case 'array':
      return `(${typeOf(type.items)})[]`;
    case 'map':
      return `{ [key: string]: ${typeOf(type.items)} }`;
    case 'ref':
      return type.ref;
    case 'integer':
    case 'number':
      return 'number';
    case 'boolean':
      return 'boolean';
    case 'IntOrString':
      return 'number | string';
    case 'any':
      return 'unknown';
    default:
      return 'string';
  }
}

export function compileTypes(schemas: Schemas): string {
  const types = Object.entries(schemas).map(([model, { fields }]) => {
    const lines = Object.entries(fields).map(
      ([name, field]) => `  '${name}'${field.required === true ? '' : '?'}: ${typeOf(field)};\n`,
    );
    // Unlike an interface, a type alias is assignable to a record.
    return `type ${model} = {\n${lines.join('')}};\n`;
  });
  const index = Object.keys(schemas).map((model) => `  ${model}: ${model};\n`);
  return `${types.join('')}export interface Models {\n${index.join('')}}\n`;
}
