/** CEL type declarations for Kubernetes kinds. They are used only for type checking, never for evaluation. */
import type { Environment } from '@marcbachmann/cel-js';
import { additionalOf, schemaOf, type FieldType, type JsonSchema } from '@naru/api';
import { celNamesOf } from './schema-values.ts';

/** The schema of a kind: the name of a built-in model, or the OpenAPI schema of a custom resource. */
export type KindSchema = { readonly model: string } | { readonly schema: JsonSchema };

/** Registers types with an environment. Each method returns the type name to declare a variable with. */
export class DeclaredTypes {
  readonly #environment: Environment;
  readonly #known = new Set<string>();

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  /** `name` is the type name to use for a custom resource; a built-in kind uses its model name. */
  ofKind(kind: KindSchema, name: string): string {
    if ('model' in kind) return this.#ofModel(kind.model);
    const { schema } = kind;
    const base = { apiVersion: 'string', kind: 'string', metadata: this.#ofModel('V1ObjectMeta') };
    return this.ofFields(name, { ...this.#fieldsOf(schema, name), ...base });
  }

  ofFields(name: string, fields: Readonly<Record<string, string>>): string {
    this.#environment
      .registerType(name, { fields: { ...fields } })
      // An object can be absent, and a type needs this overload to be comparable with null.
      .registerOperator(`${name} == null`, () => false);
    return name;
  }

  #ofModel(model: string): string {
    const schema = schemaOf(model);
    if (schema === undefined) return 'dyn';
    if (this.#known.has(model)) return model;
    this.#known.add(model);
    const fields: Record<string, string> = {};
    for (const [field, type] of Object.entries(schema.fields))
      for (const name of celNamesOf(field)) fields[name] = this.#ofField(type);
    return this.ofFields(model, fields);
  }

  #ofField(type: FieldType): string {
    switch (type.type) {
      case 'string':
      case 'bytes':
        return type.type;
      case 'boolean':
        return 'bool';
      case 'integer':
        return 'int';
      case 'number':
        return 'double';
      case 'array':
        return `list<${this.#ofField(type.items)}>`;
      case 'map':
        return `map<string, ${this.#ofField(type.items)}>`;
      case 'ref':
        return this.#ofModel(type.ref);
      default:
        // Quantities and timestamps are formatted strings. Declaring them as `string` would warn about valid expressions.
        return 'dyn';
    }
  }

  #ofSchema(schema: JsonSchema, name: string): string {
    if (schema['x-kubernetes-int-or-string'] === true) return 'dyn';
    switch (schema.type) {
      case 'boolean':
        return 'bool';
      case 'integer':
        return 'int';
      case 'number':
        return 'double';
      case 'string':
        return schema.format === undefined ? 'string' : 'dyn';
      case 'array':
        return schema.items === undefined ? 'dyn' : `list<${this.#ofSchema(schema.items, `${name}.items`)}>`;
      case 'object': {
        const additional = additionalOf(schema);
        if (additional !== undefined) return `map<string, ${this.#ofSchema(additional, `${name}.values`)}>`;
        if (schema.properties === undefined || schema['x-kubernetes-preserve-unknown-fields'] === true) return 'dyn';
        return this.ofFields(name, this.#fieldsOf(schema, name));
      }
      default:
        return 'dyn';
    }
  }

  #fieldsOf({ properties = {} }: JsonSchema, name: string): Record<string, string> {
    const fields: Record<string, string> = {};
    for (const [property, each] of Object.entries(properties)) {
      const names = celNamesOf(property);
      const type = names.length === 0 ? '' : this.#ofSchema(each, `${name}.${names[0]}`);
      for (const own of names) fields[own] = type;
    }
    return fields;
  }
}
