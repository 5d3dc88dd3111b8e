/** Decodes protobuf messages to their JSON form. */
import { formatTime, integerOf, parseJson } from '@naru/api';
import type * as Protobuf from 'protobufjs';
import { isList, optionsOf } from './messages.ts';
import { schemaUnions } from './schema-unions.ts';

/** Decodes a message to its JSON form. @throws Error if the bytes are not a valid message of this type. */
export function readMessage(type: Protobuf.Type, bytes: Uint8Array): Record<string, unknown> {
  const message = type.toObject(type.decode(bytes), { longs: BigInt, bytes: String, enums: String });
  return structOf(type, message) as Record<string, unknown>;
}

/** Converts a decoded message to JSON. Returns undefined if the field should be omitted. */
function structOf(type: Protobuf.Type, message: Record<string, unknown>): unknown {
  const name = type.fullName.slice(1);
  const special = specialMessages[name];
  if (special !== undefined) return special(message);
  if (isList(type)) return message['items'] ?? [];
  const json: Record<string, unknown> = {};
  for (const field of type.fieldsArray) {
    const value = message[field.name];
    if (value === undefined) continue;
    const { inline, omitempty, key = field.name } = optionsOf(field);
    if (omitempty === true && (value === '' || value === 0 || value === 0n || value === false)) continue;
    const converted = fieldOf(field, value);
    if (inline === true) Object.assign(json, converted);
    else if (converted !== undefined) json[key] = converted;
  }
  const union = schemaUnions[name];
  return union === undefined ? json : union.toJson(json);
}

function fieldOf(field: Protobuf.Field, value: unknown): unknown {
  if (Array.isArray(value)) return value.map((each: unknown) => valueOf(field, each) ?? null);
  if (!field.map) return valueOf(field, value);
  return Object.fromEntries(
    Object.entries(value as Record<string, unknown>).map(([key, each]) => [key, valueOf(field, each)]),
  );
}

function valueOf(field: Protobuf.Field, value: unknown): unknown {
  if (typeof value === 'bigint') return integerOf(value);
  const type = field.resolvedType;
  if (type === null || typeof value !== 'object' || value === null) return value;
  return structOf(type as Protobuf.Type, value as Record<string, unknown>);
}

const rawJson = ({ raw }: Record<string, unknown>): unknown => {
  const text = typeof raw === 'string' ? Buffer.from(raw, 'base64').toString() : '';
  return text === '' ? undefined : parseJson(text);
};

const secondsOf = ({ seconds }: Record<string, unknown>): string => formatTime(Number(seconds ?? 0) * 1000);

const NANOS_PER_MICRO = 1000;
const MICROS_DIGITS = 6;

/** Decoders for messages with a custom JSON form, such as Quantity and Time. */
const specialMessages: Readonly<Record<string, (message: Record<string, unknown>) => unknown>> = {
  'resource.Quantity': ({ string }) => string ?? '0',
  'meta.v1.Time': (message) => (Object.keys(message).length === 0 ? undefined : secondsOf(message)),
  'meta.v1.MicroTime': (message) => {
    if (Object.keys(message).length === 0) return undefined;
    const micros = Math.trunc(Number(message['nanos'] ?? 0) / NANOS_PER_MICRO);
    return `${secondsOf(message).slice(0, -1)}.${String(micros).padStart(MICROS_DIGITS, '0')}Z`;
  },
  'meta.v1.FieldsV1': rawJson,
  'runtime.RawExtension': rawJson,
  'apiextensions.v1.JSON': rawJson,
  'intstr.IntOrString': ({ type, intVal, strVal }) => (Number(type ?? 0) === 0 ? (intVal ?? 0) : (strVal ?? '')),
};
