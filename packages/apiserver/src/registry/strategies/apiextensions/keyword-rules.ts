/** Validates the keywords of a CRD schema one by one (k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/validation). */
import {
  fieldForbidden,
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  isJsonObject,
  nestedSchemasOf,
  propertyOf,
  pushAll,
  type FieldError,
  type JsonSchema,
} from '@naru/api';
import { wrongKeyword } from './structural-rules.ts';

const types = ['array', 'boolean', 'integer', 'number', 'object', 'string'];
const unsupported = ['id', 'additionalItems', 'patternProperties', 'definitions', 'dependencies', '$ref'];

/** Whether the schema uses a keyword that a structural schema cannot express. */
export function isUnsupported(schema: JsonSchema): boolean {
  return Array.isArray(schema.items) || [...unsupported, '$schema'].some((keyword) => Object.hasOwn(schema, keyword));
}

interface Place {
  readonly path: string;
  readonly isRoot?: boolean;
  /** Whether the schema describes part of the type or metadata of a resource. */
  readonly isInMetadata?: boolean;
  /** Why the schema may not have a default, if it may not. */
  readonly noDefault?: string | undefined;
}

/** Validates a root schema and all schemas in it. */
export function keywordErrors(schema: JsonSchema, path: string): FieldError[] {
  return nodeErrors(schema, { path, isRoot: true });
}

function nodeErrors(schema: JsonSchema, place: Place): FieldError[] {
  const { path, isRoot = false, isInMetadata = false, noDefault } = place;
  const isResource = isRoot || schema['x-kubernetes-embedded-resource'] === true;
  const nested = nestedSchemasOf(schema).flatMap(([at, each]) => {
    const [, implicit] = (isResource ? /^properties\[(apiVersion|kind|metadata)\]$/u.exec(at) : null) ?? [];
    let reason = noDefault;
    if (isRoot && implicit !== undefined) reason = `in top-level ${implicit}`;
    if (isInMetadata && at === 'additionalProperties')
      reason = 'inside additionalProperties applying to object metadata';
    return nodeErrors(each, {
      path: `${path}.${at}`,
      isInMetadata: isInMetadata || implicit !== undefined,
      noDefault: reason,
    });
  });
  return [...openApiErrors(schema, place), ...nested, ...extensionErrors(schema, path)];
}

function openApiErrors(schema: JsonSchema, { path, isInMetadata, noDefault }: Place): FieldError[] {
  const { type = '', properties, additionalProperties = true } = schema;
  const errors: FieldError[] = [];
  const forbid = (keyword: string, detail: string): void =>
    void errors.push(fieldForbidden(`${path}.${keyword}`, detail));
  if (type !== '' && !types.includes(type)) errors.push(fieldNotSupported(`${path}.type`, type, types));
  if (schema.default !== undefined && noDefault !== undefined) forbid('default', `must not be set ${noDefault}`);
  for (const keyword of unsupported) if (Object.hasOwn(schema, keyword)) forbid(keyword, `${keyword} is not supported`);
  if (type === 'null') forbid('type', 'type cannot be set to null, use nullable as an alternative');
  if (Array.isArray(schema.items)) forbid('items', 'items must be a schema object and not an array');
  if (isInMetadata === true && schema['x-kubernetes-embedded-resource'] === true)
    forbid('x-kubernetes-embedded-resource', 'must not be used inside of resource meta');
  if (schema.uniqueItems === true)
    forbid('uniqueItems', 'uniqueItems cannot be set to true since the runtime complexity becomes quadratic');
  if (properties !== undefined && additionalProperties !== true)
    forbid('additionalProperties', 'additionalProperties and properties are mutual exclusive');
  return errors;
}

function extensionErrors(schema: JsonSchema, path: string): FieldError[] {
  const errors: FieldError[] = [];
  if (schema['x-kubernetes-preserve-unknown-fields'] === false)
    errors.push(fieldInvalid(`${path}.x-kubernetes-preserve-unknown-fields`, false, 'must be true or undefined'));
  for (const [keyword, type, values] of [
    ['x-kubernetes-map-type', 'object', ['atomic', 'granular']],
    ['x-kubernetes-list-type', 'array', ['atomic', 'set', 'map']],
  ] as const) {
    const value = schema[keyword];
    if (value === undefined) continue;
    if (schema.type !== type)
      errors.push(wrongKeyword(`${path}.type`, schema.type, `must be ${type} if ${keyword} is specified`));
    if (!values.some((each) => each === value)) errors.push(fieldNotSupported(`${path}.${keyword}`, value, values));
  }
  const { items, 'x-kubernetes-list-type': listType, 'x-kubernetes-list-map-keys': keys = [] } = schema;
  if (keys.length > 0 && listType !== 'map')
    errors.push(
      wrongKeyword(
        `${path}.x-kubernetes-list-type`,
        listType,
        'must be map if x-kubernetes-list-map-keys is non-empty',
      ),
    );
  if (items === undefined || !isJsonObject(schema.items) || (listType !== 'set' && listType !== 'map')) return errors;
  pushAll(errors, listType === 'set' ? setItemErrors(items, `${path}.items`) : mapListErrors(items, keys, path));
  if (items.nullable === true)
    errors.push(
      fieldForbidden(`${path}.items.nullable`, `cannot be nullable when x-kubernetes-list-type is ${listType}`),
    );
  return errors;
}

function setItemErrors(items: JsonSchema, path: string): FieldError[] {
  const { type, 'x-kubernetes-list-type': listType, 'x-kubernetes-map-type': mapType } = items;
  const detail = 'must be atomic as item of a list with x-kubernetes-list-type=set';
  if (type === 'array' && (listType ?? 'atomic') !== 'atomic')
    return [fieldInvalid(`${path}.x-kubernetes-list-type`, listType, detail)];
  return type === 'object' && mapType !== 'atomic' ? [fieldInvalid(`${path}.x-kubernetes-map-type`, null, detail)] : [];
}

function mapListErrors(items: JsonSchema, keys: readonly string[], path: string): FieldError[] {
  const keysPath = `${path}.x-kubernetes-list-map-keys`;
  const inMapList = "if parent array's x-kubernetes-list-type is map";
  if (keys.length === 0) return [fieldRequired(keysPath, 'must not be empty if x-kubernetes-list-type is map')];
  if (items.type !== 'object')
    return [fieldInvalid(`${path}.items.type`, items.type ?? '', `must be object ${inMapList}`)];
  const errors: FieldError[] = [];
  const unique = new Set(keys);
  const required = new Set(items.required);
  if (unique.size < keys.length) errors.push(fieldInvalid(keysPath, keys, 'must not contain duplicate entries'));
  if (keys.some((key) => propertyOf(items, key) === undefined))
    errors.push(fieldInvalid(keysPath, keys, 'entries must all be names of item properties'));
  for (const key of unique) {
    const property = propertyOf(items, key);
    if (property === undefined) continue;
    const at = `${path}.items.properties[${key}]`;
    const asKey = 'this property is in x-kubernetes-list-map-keys, so it';
    if (property.type === 'array' || property.type === 'object')
      errors.push(fieldInvalid(`${at}.type`, items.type, `must be a scalar type ${inMapList}`));
    if (!required.has(key) && property.default === undefined)
      errors.push(fieldRequired(`${at}.default`, `${asKey} must have a default or be a required property`));
    if (property.nullable === true) errors.push(fieldForbidden(`${at}.nullable`, `${asKey} cannot be nullable`));
  }
  return errors;
}
