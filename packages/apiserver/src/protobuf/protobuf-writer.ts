/**
 * Encodes JSON objects as protobuf messages. Each message type is compiled once into a plan with a writer per JSON key, so that
 * an object is encoded in one pass over its keys.
 */
import type * as Protobuf from 'protobufjs';
import { LargeInteger, parseTime, withGoEscapes } from '@naru/api';
import { isList, optionsOf } from './messages.ts';
import { RawJson } from './raw-fields.ts';
import { schemaUnions } from './schema-unions.ts';

type Json = Readonly<Record<string, unknown>>;
type WriteValue = (writer: Protobuf.Writer, value: unknown) => void;

/** Wire types of the protobuf encoding. */
const VARINT = 0;
const DOUBLE = 1;
const LENGTH_DELIMITED = 2;

interface Plan {
  /** Field writers by JSON key. Each also writes its field's tag. */
  readonly fields: Map<string, WriteValue>;
  /** Embedded structs, whose fields JSON inlines into the parent object. */
  readonly inlined: { readonly tag: number; readonly plan: Plan }[];
}

const tagOf = (id: number, wireType: number): number => ((id << 3) | wireType) >>> 0;

export class ProtobufWriter {
  readonly #protobuf: typeof Protobuf;
  readonly #plans = new Map<Protobuf.Type, Plan>();

  constructor(protobuf: typeof Protobuf) {
    this.#protobuf = protobuf;
  }

  /** Encodes a JSON object as a message. Keys without a protobuf field are dropped. */
  write(type: Protobuf.Type, json: Json): Buffer {
    const writer = this.#protobuf.Writer.create();
    writeStruct(writer, this.#planOf(type), json);
    return writer.finish() as Buffer;
  }

  #planOf(type: Protobuf.Type): Plan {
    const known = this.#plans.get(type);
    if (known !== undefined) return known;
    const plan: Plan = { fields: new Map(), inlined: [] };
    // Cache the plan before filling it, because message types can be recursive.
    this.#plans.set(type, plan);
    for (const field of type.fieldsArray) {
      const { inline, key = field.name } = optionsOf(field);
      if (inline === true)
        plan.inlined.push({
          tag: tagOf(field.id, LENGTH_DELIMITED),
          plan: this.#planOf(field.resolvedType as Protobuf.Type),
        });
      else plan.fields.set(key, this.#fieldWriter(field));
    }
    return plan;
  }

  #fieldWriter(field: Protobuf.Field): WriteValue {
    const { wireType, write } = this.#valueWriter(field);
    const tag = tagOf(field.id, field.map ? LENGTH_DELIMITED : wireType);
    if (field.map)
      return (writer, value) => {
        for (const [key, each] of Object.entries(value as Json)) {
          writer.uint32(tag).fork().uint32(tagOf(1, LENGTH_DELIMITED)).string(key);
          write(writer.uint32(tagOf(2, wireType)), each);
          writer.ldelim();
        }
      };
    if (field.repeated)
      return (writer, value) => {
        // Earlier releases stored nested CRD schemas without checking their types. One of those must not fail a whole list.
        if (Array.isArray(value)) for (const each of value) write(writer.uint32(tag), each);
      };
    return (writer, value) => write(writer.uint32(tag), value);
  }

  #valueWriter(field: Protobuf.Field): { readonly wireType: number; readonly write: WriteValue } {
    const type = field.resolvedType;
    if (type !== null) {
      const content = this.#messageWriter(type as Protobuf.Type);
      return {
        wireType: LENGTH_DELIMITED,
        write(writer, value) {
          writer.fork();
          content(writer, value);
          writer.ldelim();
        },
      };
    }
    const scalar = scalarWriters[field.type];
    if (scalar === undefined) throw new Error(`no writer for the scalar type ${field.type} of ${field.fullName}`);
    return scalar;
  }

  #messageWriter(type: Protobuf.Type): WriteValue {
    const name = type.fullName.slice(1);
    const special = isList(type) ? writeItems : specialWriters[name];
    if (special !== undefined) return special;
    const plan = this.#planOf(type);
    const union = schemaUnions[name];
    if (union !== undefined) return (writer, value) => writeStruct(writer, plan, union.toFields(value));
    return (writer, value) => writeStruct(writer, plan, value as Json);
  }
}

function writeStruct(writer: Protobuf.Writer, plan: Plan, json: Json): void {
  for (const key in json) {
    const write = plan.fields.get(key);
    const value = json[key];
    if (write !== undefined && value !== undefined && value !== null) write(writer, value);
  }
  for (const { tag, plan: inner } of plan.inlined) {
    writer.uint32(tag).fork();
    writeStruct(writer, inner, json);
    writer.ldelim();
  }
}

const scalarWriters: Readonly<Record<string, { readonly wireType: number; readonly write: WriteValue }>> = {
  bool: { wireType: VARINT, write: (writer, value) => void writer.bool(value === true) },
  int32: { wireType: VARINT, write: (writer, value) => void writer.int32(Number(value)) },
  int64: {
    wireType: VARINT,
    write: (writer, value) => void writer.int64(value instanceof LargeInteger ? value.toString() : Number(value)),
  },
  uint32: { wireType: VARINT, write: (writer, value) => void writer.uint32(Number(value)) },
  double: { wireType: DOUBLE, write: (writer, value) => void writer.double(Number(value)) },
  string: { wireType: LENGTH_DELIMITED, write: (writer, value) => void writer.string(String(value)) },
  bytes: {
    wireType: LENGTH_DELIMITED,
    write: (writer, value) => void writer.bytes(Buffer.from(String(value), 'base64')),
  },
};

const tag = { one: tagOf(1, LENGTH_DELIMITED), secondString: tagOf(3, LENGTH_DELIMITED) };
const varint = { one: tagOf(1, VARINT), two: tagOf(2, VARINT) };

const writeRaw: WriteValue = (writer, value) =>
  void writer.uint32(tag.one).string(withGoEscapes(value instanceof RawJson ? value.text : JSON.stringify(value)));

const writeItems: WriteValue = (writer, value) => {
  for (const each of value as readonly unknown[]) writer.uint32(tag.one).string(String(each));
};

const writeTime: WriteValue = (writer, value) =>
  void writer.uint32(varint.one).int64(Math.floor(parseTime(String(value)) / 1000));

const writeMicroTime: WriteValue = (writer, value) => {
  writeTime(writer, value);
  const fraction = /\.(\d+)/u.exec(String(value))?.[1] ?? '';
  writer.uint32(varint.two).int32(Number(fraction.padEnd(9, '0').slice(0, 9)));
};

/** Encoders for messages with a custom JSON form, such as Quantity and Time. */
const specialWriters: Readonly<Record<string, WriteValue>> = {
  'resource.Quantity': (writer, value) => void writer.uint32(tag.one).string(String(value)),
  'meta.v1.Time': writeTime,
  'meta.v1.MicroTime': writeMicroTime,
  'meta.v1.FieldsV1': writeRaw,
  'runtime.RawExtension': writeRaw,
  'apiextensions.v1.JSON': (writer, value) => (value === null ? undefined : writeRaw(writer, value)),
  'intstr.IntOrString': (writer, value) => {
    const isText = typeof value === 'string';
    writer.uint32(varint.one).int32(isText ? 1 : 0);
    if (isText) writer.uint32(tag.secondString).string(value);
    else writer.uint32(varint.two).int32(Number(value));
  },
};
