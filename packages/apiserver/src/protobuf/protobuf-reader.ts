/** Decodes protobuf messages to their JSON form. */
import { formatTime, integerOf, parseJson } from '@naru/api';
import type * as Protobuf from 'protobufjs';
import { isList, optionsOf } from './messages.ts';
import { schemaUnions } from './schema-unions.ts';

/** As protobufjs decodes it: the fields that were sent are own properties, and so are all lists and maps. */
type Message = Readonly<Record<string, unknown>>;

/** Converts a decoded value to JSON. Returns undefined if the field should be omitted. */
type Read = (value: unknown) => unknown;

const readers = new WeakMap<Protobuf.Type, Read>();

/** Decodes a message to its JSON form. @throws Error if the bytes are not a valid message of this type. */
export function readMessage(type: Protobuf.Type, bytes: Uint8Array): Record<string, unknown> {
  return readerOf(type)(type.decode(bytes)) as Record<string, unknown>;
}

function readerOf(type: Protobuf.Type): Read {
  const known = readers.get(type);
  if (known !== undefined) return known;
  const name = type.fullName.slice(1);
  const special = isList(type) ? ({ items }: Message): unknown => items : specialMessages[name];
  const union = schemaUnions[name];
  const fields = type.fieldsArray.map((field) => {
    const { inline = false, omitempty = false, key = field.name } = optionsOf(field);
    return { name: field.name, inline, omitempty, key, read: fieldReader(field) };
  });
  const readStruct = (message: Message): unknown => {
    const json: Record<string, unknown> = {};
    for (const field of fields) {
      if (!Object.hasOwn(message, field.name)) continue;
      const value = field.read(message[field.name]);
      if (field.inline) Object.assign(json, value);
      else if (value !== undefined && !(field.omitempty && (value === '' || value === 0 || value === false)))
        json[field.key] = value;
    }
    return union === undefined ? json : union.toJson(json);
  };
  const read = (special ?? readStruct) as Read;
  readers.set(type, read);
  return read;
}

function fieldReader(field: Protobuf.Field): Read {
  const read = valueReader(field);
  if (field.repeated)
    return (list) =>
      (list as unknown[]).length === 0 ? undefined : (list as unknown[]).map((each) => read(each) ?? null);
  if (!field.map) return read;
  return (map) => {
    const entries = Object.entries(map as Message);
    return entries.length === 0 ? undefined : Object.fromEntries(entries.map(([key, each]) => [key, read(each)]));
  };
}

function valueReader({ type, resolvedType }: Protobuf.Field): Read {
  // Resolved on first use, because message types can be recursive.
  let readNested: Read | undefined;
  if (resolvedType !== null) return (value) => (readNested ??= readerOf(resolvedType as Protobuf.Type))(value);
  if (type === 'int64') return (long) => integerOf(BigInt(String(long)));
  if (type === 'bytes') return (bytes) => textOf(bytes, 'base64');
  return (value) => value;
}

/** protobufjs gives bytes that were not sent as an empty array. */
const textOf = (bytes: unknown, encoding: 'base64' | 'utf8'): string =>
  Buffer.isBuffer(bytes) ? bytes.toString(encoding) : '';

const rawJson = ({ raw }: Message): unknown => {
  const text = textOf(raw, 'utf8');
  return text === '' ? undefined : parseJson(text);
};

const secondsOf = ({ seconds }: Message): string => formatTime(Number(seconds) * 1000);

const NANOS_PER_MICRO = 1000;
const MICROS_DIGITS = 6;

/** Decoders for messages with a custom JSON form, such as Quantity and Time. */
const specialMessages: Readonly<Record<string, (message: Message) => unknown>> = {
  'resource.Quantity': (message) => (Object.hasOwn(message, 'string') ? message['string'] : '0'),
  'meta.v1.Time': (message) => (Object.keys(message).length === 0 ? undefined : secondsOf(message)),
  'meta.v1.MicroTime': (message) => {
    if (Object.keys(message).length === 0) return undefined;
    const micros = Math.trunc(Number(message['nanos']) / NANOS_PER_MICRO);
    return `${secondsOf(message).slice(0, -1)}.${String(micros).padStart(MICROS_DIGITS, '0')}Z`;
  },
  'meta.v1.FieldsV1': rawJson,
  'runtime.RawExtension': rawJson,
  'apiextensions.v1.JSON': rawJson,
  'intstr.IntOrString': ({ type, intVal, strVal }) => (Number(type) === 0 ? intVal : strVal),
};
