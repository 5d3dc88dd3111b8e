import {
  fieldForbidden,
  fieldInvalid,
  fieldRequired,
  fieldTooLong,
  pushAll,
  secretTypes,
  semanticDeepEqual,
  succeeds,
  wellKnownAnnotations,
  type FieldError,
  type Secret,
  type UnstructuredObject,
} from '@naru/api';
import { dataKey, immutable } from '@naru/api/rules';
import { keyPairProblem } from '@naru/component';
import type { Strategy } from '../../strategy.ts';
import { setSecretDefaults } from './defaults.ts';

const DATA_BYTES_MAX = 1024 * 1024;

type Data = Readonly<Record<string, string>>;

const base64Size = (text: string): number => Buffer.from(text, 'base64').length;

const textSize = (text: string): number => Buffer.byteLength(text);

function sizeOf(data: Data, size: (text: string) => number): number {
  return Object.values(data).reduce((sum, each) => sum + size(each), 0);
}

function validateConfigMap(object: UnstructuredObject): FieldError[] {
  const data = (object['data'] ?? {}) as Data;
  const binaryData = (object['binaryData'] ?? {}) as Data;
  const errors: FieldError[] = [];
  for (const key of Object.keys(data)) {
    pushAll(errors, dataKey(`data[${key}]`, key));
    if (Object.hasOwn(binaryData, key))
      errors.push(fieldInvalid(`data[${key}]`, key, 'duplicate of key present in binaryData'));
  }
  for (const key of Object.keys(binaryData)) pushAll(errors, dataKey(`binaryData[${key}]`, key));
  if (sizeOf(data, textSize) + sizeOf(binaryData, base64Size) > DATA_BYTES_MAX)
    errors.push(fieldTooLong('', DATA_BYTES_MAX));
  return errors;
}

const immutableSet = 'field is immutable when `immutable` is set';

/** Rejects changes to `fields`, and to `immutable` itself, if the ConfigMap or Secret is immutable. */
function validateImmutableFields(
  object: UnstructuredObject,
  old: UnstructuredObject,
  fields: readonly string[],
): FieldError[] {
  if (old['immutable'] !== true) return [];
  const errors: FieldError[] = [];
  if (object['immutable'] !== true) errors.push(fieldForbidden('immutable', immutableSet));
  for (const field of fields)
    if (!semanticDeepEqual(object[field], old[field])) errors.push(fieldForbidden(field, immutableSet));
  return errors;
}

export const configMapStrategy: Strategy = {
  validate: validateConfigMap,
  validateUpdate: (object, old) => [
    ...validateConfigMap(object),
    ...validateImmutableFields(object, old, ['data', 'binaryData']),
  ],
};

/** Required data keys by Secret type. */
const secretKeys: Readonly<Record<string, readonly string[]>> = {
  'kubernetes.io/dockercfg': ['.dockercfg'],
  'kubernetes.io/dockerconfigjson': ['.dockerconfigjson'],
  'kubernetes.io/ssh-auth': ['ssh-privatekey'],
  'kubernetes.io/tls': ['tls.crt', 'tls.key'],
};

const secretType = (object: Secret): string => object.type ?? '';

function validateSecret(object: UnstructuredObject): FieldError[] {
  const data = (object['data'] ?? {}) as Data;
  const type = secretType(object);
  const errors = Object.keys(data).flatMap((key) => dataKey(`data[${key}]`, key));
  if (sizeOf(data, base64Size) > DATA_BYTES_MAX) errors.push(fieldTooLong('data', DATA_BYTES_MAX));
  if (type === secretTypes.serviceAccountToken) {
    const account = object.metadata.annotations?.[wellKnownAnnotations.serviceAccountName] ?? '';
    if (account === '') errors.push(fieldRequired('metadata.annotations[kubernetes.io/service-account.name]'));
  }
  for (const key of (Object.hasOwn(secretKeys, type) ? secretKeys[type] : undefined) ?? []) {
    const value = data[key];
    if (value === undefined) errors.push(fieldRequired(`data[${key}]`));
    else if (key.startsWith('.docker') && !isJson(value))
      errors.push(fieldInvalid(`data[${key}]`, '<secret contents redacted>', 'invalid character in JSON'));
  }
  if (type === 'kubernetes.io/basic-auth' && data['username'] === undefined && data['password'] === undefined)
    errors.push(fieldRequired('data[username]'), fieldRequired('data[password]'));
  return errors;
}

function isJson(base64: string): boolean {
  return succeeds(() => JSON.parse(Buffer.from(base64, 'base64').toString()));
}

export const secretStrategy: Strategy<Secret> = {
  applyDefaults: setSecretDefaults,
  validate: validateSecret,
  validateUpdate: (object, old) => [
    ...immutable('type', object.type, old.type),
    ...validateSecret(object),
    ...validateImmutableFields(object, old, ['data']),
  ],
  selectableFields: { type: secretType },
  warnings({ type, data = {} }) {
    const pemOf = (key: string): string => Buffer.from(data[key] ?? '', 'base64').toString('latin1');
    const problem = type === 'kubernetes.io/tls' ? keyPairProblem(pemOf('tls.crt'), pemOf('tls.key')) : undefined;
    return problem === undefined ? [] : [problem];
  },
};
