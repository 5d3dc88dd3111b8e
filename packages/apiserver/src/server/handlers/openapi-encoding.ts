/** Encodes an OpenAPI document from one part per resource, so that other requests run in between. It can be tens of megabytes. */
import { createHash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { JsonObject } from '@naru/api';
import type { Steps } from '@naru/component';
import {
  encodeOpenApiV2,
  encodeOpenApiV2Entry,
  openApiV2Section,
  type OpenApiSection,
} from '../../protobuf/openapi-v2-document.ts';

/** An encoded document and its hash, which is the ETag. */
export interface EncodedDocument {
  readonly bytes: Buffer;
  readonly hash: string;
}

interface Format {
  definitionsOf(document: JsonObject): unknown;
  entry(section: OpenApiSection, name: string, value: unknown): Buffer;
  /** `head` has the fields besides the paths and the definitions. */
  join(head: JsonObject, paths: readonly Buffer[], definitions: readonly Buffer[]): readonly Buffer[];
}

/** `keys` lead from the document to its definitions. */
function jsonFormat(...keys: readonly string[]): Format {
  const comma = Buffer.from(',');
  const separated = (entries: readonly Buffer[]): Buffer[] => entries.flatMap((each) => [comma, each]).slice(1);
  return {
    definitionsOf: (document) => keys.reduce((value, key) => value[key] as JsonObject, document),
    entry: (_section, name, value) => Buffer.from(`${JSON.stringify(name)}:${JSON.stringify(value)}`),
    join: (head, paths, definitions) => [
      Buffer.from(`${JSON.stringify(head).slice(0, -1)},"paths":{`),
      ...separated(paths),
      Buffer.from(`},${keys.map((key) => `"${key}":{`).join('')}`),
      ...separated(definitions),
      Buffer.from('}'.repeat(keys.length + 1)),
    ],
  };
}

export const v2Json = jsonFormat('definitions');
export const v3Json = jsonFormat('components', 'schemas');
export const v2Protobuf: Format = {
  definitionsOf: (document) => document['definitions'],
  entry: encodeOpenApiV2Entry,
  join: (head, paths, definitions) => [
    encodeOpenApiV2(head),
    ...openApiV2Section('paths', paths),
    ...openApiV2Section('definitions', definitions),
  ],
};

/** Merges documents. Of equal names, the last path and the first definition count. */
export function* encodeOpenApi(parts: Iterable<JsonObject>, format: Format): Steps<EncodedDocument> {
  let head: JsonObject | undefined;
  const paths = new Map<string, Buffer>();
  const definitions = new Map<string, Buffer>();
  for (const part of parts) {
    const { paths: own, definitions: _v2, components: _v3, ...rest } = part;
    head ??= rest;
    for (const [name, value] of Object.entries(own as JsonObject)) paths.set(name, format.entry('paths', name, value));
    for (const [name, value] of Object.entries(format.definitionsOf(part) as JsonObject))
      if (!definitions.has(name)) definitions.set(name, format.entry('definitions', name, value));
    // The next resource alone may take longer than a slice.
    yield nextTurn();
  }
  return yield* concatenate(format.join(head ?? {}, sortedByName(paths), sortedByName(definitions)));
}

function sortedByName(entries: ReadonlyMap<string, Buffer>): Buffer[] {
  return [...entries].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, bytes]) => bytes);
}

function* concatenate(chunks: readonly Buffer[]): Steps<EncodedDocument> {
  const bytes = Buffer.allocUnsafe(chunks.reduce((sum, { length }) => sum + length, 0));
  const hash = createHash('sha256');
  let offset = 0;
  for (const chunk of chunks) {
    offset += chunk.copy(bytes, offset);
    hash.update(chunk);
    yield;
  }
  return { bytes, hash: hash.digest('hex').toUpperCase() };
}
