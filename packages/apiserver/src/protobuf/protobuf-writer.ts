/**
 * Transcodes JSON to protobuf messages, from bytes to bytes: parsing a cached object would cost more than all the rest. Each message
 * type is compiled once into a plan with a writer per JSON key.
 */
import type * as Protobuf from 'protobufjs';
import { LargeInteger, parseTime, withGoEscapes } from '@naru/api';
import { JsonCursor, OPEN_LIST, OPEN_OBJECT, QUOTE } from '../storage/json-scan.ts';
import { isList, optionsOf } from './messages.ts';
import { schemaUnions } from './schema-unions.ts';
import { WireBuffer } from './wire-buffer.ts';

/** Reads the next value of `json`, and writes it to `out`. */
type Write = (json: JsonCursor, out: WireBuffer) => void;

/** Wire types of the protobuf encoding. */
const VARINT = 0;
const DOUBLE = 1;
const LENGTH_DELIMITED = 2;
/** The first bytes of JSON's literals. */
const [NULL, TRUE, FALSE] = Buffer.from('ntf');

interface Field {
  /** The JSON key in its quotes. */
  readonly key: Buffer;
  /** Also writes the field's tag. */
  readonly write: Write;
}

interface Plan {
  /** By the first letter of the key. */
  readonly fields: Field[][];
  /** Embedded structs, whose fields JSON inlines into the parent object. */
  readonly inlined: Write[];
}

const tagOf = (id: number, wireType: number): number => ((id << 3) | wireType) >>> 0;

export class ProtobufWriter {
  readonly #writers = new Map<Protobuf.Type, Write>();
  readonly #out = new WireBuffer();

  /** Encodes valid JSON as a message. Keys without a protobuf field are dropped. The next call overwrites the result. */
  write(type: Protobuf.Type, json: Buffer): Buffer {
    this.#out.reset();
    this.#structWriter(type)(new JsonCursor(json), this.#out);
    return this.#out.written;
  }

  #structWriter(type: Protobuf.Type): Write {
    const known = this.#writers.get(type);
    if (known !== undefined) return known;
    const plan: Plan = { fields: [], inlined: [] };
    const write: Write = (json, out) => writeStruct(plan, json, out);
    // Cache the writer before filling its plan, because message types can be recursive.
    this.#writers.set(type, write);
    for (const field of type.fieldsArray) {
      const { inline, key: name = field.name } = optionsOf(field);
      const key = Buffer.from(JSON.stringify(name));
      if (inline === true) plan.inlined.push(this.#fieldWriter(field));
      else (plan.fields[name.charCodeAt(0)] ??= []).push({ key, write: this.#fieldWriter(field) });
    }
    return write;
  }

  #fieldWriter(field: Protobuf.Field): Write {
    if (field.map) {
      const [writeKey, writeValue] = [scalar(1, 'string'), this.#valueWriter(field, 2)];
      const writeEntry = message(field.id, (json, out) => {
        writeKey(json, out);
        writeValue(json, out);
      });
      return eachIn(OPEN_OBJECT, writeEntry);
    }
    const write = this.#valueWriter(field, field.id);
    return field.repeated ? eachIn(OPEN_LIST, write) : write;
  }

  #valueWriter({ type, resolvedType }: Protobuf.Field, id: number): Write {
    return resolvedType === null ? scalar(id, type) : message(id, this.#contentWriter(resolvedType as Protobuf.Type));
  }

  #contentWriter(type: Protobuf.Type): Write {
    const name = type.fullName.slice(1);
    const special = isList(type) ? eachIn(OPEN_LIST, scalar(1, 'string')) : specialWriters[name];
    if (special !== undefined) return special;
    const write = this.#structWriter(type);
    const union = schemaUnions[name];
    if (union === undefined) return write;
    const fields = new Map(type.fieldsArray.map((field) => [field.name, this.#fieldWriter(field)]));
    return (json, out) => {
      const first = json.peek();
      const form = first === OPEN_LIST ? 'list' : first === TRUE || first === FALSE ? 'boolean' : 'schema';
      const { field, implied } = union.fieldOf(form);
      if (implied !== undefined) write(new JsonCursor(implied), out);
      (fields.get(field) ?? skip)(json, out);
    };
  }
}

const noFields: readonly Field[] = [];
const skip: Write = (json) => void json.skip();

function writeStruct({ fields, inlined }: Plan, json: JsonCursor, out: WireBuffer): void {
  const start = json.at;
  if (json.enter(OPEN_OBJECT))
    while (json.hasNext()) {
      const field = readKey(json, fields);
      if (field === undefined || json.peek() === NULL) json.skip();
      else field.write(json, out);
    }
  for (const write of inlined) {
    json.at = start;
    write(json, out);
  }
}

function readKey(json: JsonCursor, fields: Plan['fields']): Field | undefined {
  const { bytes, at } = json;
  for (const field of fields[bytes[at + 1] ?? 0] ?? noFields) {
    const { key } = field;
    const { length } = key;
    let i = 2;
    while (i < length && key[i] === bytes[at + i]) i++;
    if (i < length) continue;
    json.at += length;
    return field;
  }
  json.skip();
  return undefined;
}

/** Skips a value of another type: a stored CRD may have an unchecked nested schema, which must not fail a list. */
function eachIn(bracket: typeof OPEN_OBJECT | typeof OPEN_LIST, write: Write): Write {
  return (json, out) => {
    if (json.enter(bracket)) while (json.hasNext()) write(json, out);
  };
}

function message(id: number, writeContent: Write): Write {
  const tag = tagOf(id, LENGTH_DELIMITED);
  return (json, out) => {
    out.uint32(tag);
    const start = out.begin();
    writeContent(json, out);
    out.end(start);
  };
}

function scalar(id: number, type: string): Write {
  const known = scalarWriters[type];
  if (known === undefined) throw new Error(`no writer for the scalar type ${type}`);
  const [wireType, write] = known;
  const tag = tagOf(id, wireType);
  return (json, out) => {
    out.uint32(tag);
    write(json, out);
  };
}

const writeString: Write = (json, out) => {
  const start = json.skip();
  if (json.bytes[start] === QUOTE && out.unescaped(json.bytes, start + 1, json.at - 1)) return;
  json.at = start;
  out.string(String(json.value()));
};

function integerWriter(bits: 32 | 64): Write {
  return (json, out) => {
    const small = json.smallInteger();
    if (small !== undefined) return out.uint32(small);
    const value = json.value();
    if (bits === 32) return out.int64(BigInt(Number(value) | 0));
    out.int64(value instanceof LargeInteger ? value.exact : BigInt(Number.isInteger(value) ? Number(value) : 0));
  };
}

const scalarWriters: Readonly<Record<string, readonly [wireType: number, write: Write]>> = {
  bool: [VARINT, (json, out) => out.uint32(json.bytes[json.skip()] === TRUE ? 1 : 0)],
  int32: [VARINT, integerWriter(32)],
  int64: [VARINT, integerWriter(64)],
  uint32: [VARINT, integerWriter(64)],
  double: [DOUBLE, (json, out) => out.double(Number(json.text()))],
  string: [LENGTH_DELIMITED, writeString],
  bytes: [LENGTH_DELIMITED, (json, out) => out.string(String(json.value()), 'base64')],
};

const writeRaw: Write = (json, out) => {
  out.uint32(tagOf(1, LENGTH_DELIMITED));
  out.string(withGoEscapes(json.text()));
};

function writeSeconds(time: string, out: WireBuffer): void {
  out.uint32(tagOf(1, VARINT));
  out.int64(BigInt(Math.floor(parseTime(time) / 1000) || 0));
}

const writeMicroTime: Write = (json, out) => {
  const time = String(json.value());
  writeSeconds(time, out);
  const fraction = /\.(\d+)/u.exec(time)?.[1] ?? '';
  out.uint32(tagOf(2, VARINT));
  out.uint32(Number(fraction.padEnd(9, '0').slice(0, 9)));
};

const [writeIntVal, writeStrVal] = [scalar(2, 'int32'), scalar(3, 'string')];

/** Writers of the messages with a custom JSON form, such as Quantity and Time. */
const specialWriters: Readonly<Record<string, Write>> = {
  'resource.Quantity': scalar(1, 'string'),
  'meta.v1.Time': (json, out) => writeSeconds(String(json.value()), out),
  'meta.v1.MicroTime': writeMicroTime,
  'meta.v1.FieldsV1': writeRaw,
  'runtime.RawExtension': writeRaw,
  'apiextensions.v1.JSON': (json, out) => (json.peek() === NULL ? skip : writeRaw)(json, out),
  'intstr.IntOrString': (json, out) => {
    const isText = json.peek() === QUOTE;
    out.uint32(tagOf(1, VARINT));
    out.uint32(isText ? 1 : 0);
    (isText ? writeStrVal : writeIntVal)(json, out);
  },
};
