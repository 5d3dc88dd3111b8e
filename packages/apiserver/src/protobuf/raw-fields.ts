/** The `fieldsV1` of managedFields are half of a typical object, and protobuf holds them as JSON. So they need no parsing. */
import { parseJson, type Stored, type UnstructuredObject } from '@naru/api';
import { endOfObject } from '../storage/object-codec.ts';

/** Inside a JSON string, its quotes would be escaped. */
const marker = Buffer.from(',"fieldsV1":{');

/** A JSON value that is still text. */
export class RawJson {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** Parses an object that is only going to be encoded as protobuf, with a RawJson for each `fieldsV1`. */
export function parseWithRawFields(bytes: Buffer): Stored<UnstructuredObject> {
  const raw: RawJson[] = [];
  let rest = '';
  let end = 0;
  for (let at = bytes.indexOf(marker); at !== -1; at = bytes.indexOf(marker, end)) {
    const start = at + marker.length - 1;
    rest += `${bytes.toString('utf8', end, start)}${raw.length}`;
    end = endOfObject(bytes, start);
    raw.push(new RawJson(bytes.toString('utf8', start, end)));
  }
  const object = parseJson(rest + bytes.toString('utf8', end)) as Stored<UnstructuredObject>;
  const entries: { fieldsV1?: unknown }[] = object.metadata.managedFields ?? [];
  // An embedded object may have such fields too.
  if (entries.length !== raw.length || entries.some(({ fieldsV1 }, i) => fieldsV1 !== i))
    return parseJson(bytes.toString()) as Stored<UnstructuredObject>;
  for (const [i, entry] of entries.entries()) entry.fieldsV1 = raw[i];
  return object;
}
