/** Converts cached objects to another version through a conversion webhook. */
import type { Resource, Stored, UnstructuredObject } from '@naru/api';
import { apiVersionOf, hasDefaults } from '@naru/api';
import { CacheEvent } from '../../cache/cache-event.ts';
import { newCachedObject, type CachedObject, type SelectableFields } from '../../cache/cached-object.ts';
import { parseCached } from './table.ts';

/** Maximum total size of the objects in one ConversionReview. A larger object is sent alone. */
const REVIEW_BYTES_MAX = 8 * 1024 * 1024;

interface ObjectConverterOptions {
  readonly resource: Resource;
  readonly selectableFields: SelectableFields;
  /** Converts stored objects to the resource's version. */
  readonly read: (objects: readonly Stored<UnstructuredObject>[]) => Promise<readonly Stored<UnstructuredObject>[]>;
}

export class ObjectConverter {
  readonly #options: ObjectConverterOptions;
  /** The JSON prefix of objects that are already in this version and need no conversion. Undefined if the schema has defaults. */
  readonly #ownHead: Buffer | undefined;
  /** Conversion results, kept as long as the source object is cached, like upstream's per-version watch cache. */
  readonly #converted = new WeakMap<CachedObject, CachedObject>();
  readonly #events = new WeakMap<CacheEvent, Promise<CacheEvent>>();

  constructor(options: ObjectConverterOptions) {
    this.#options = options;
    const { resource } = options;
    if (!hasDefaults(resource.schema ?? {}))
      this.#ownHead = Buffer.from(`{"kind":"${resource.kind}","apiVersion":"${apiVersionOf(resource)}",`);
  }

  async object(object: CachedObject): Promise<CachedObject> {
    const [converted = object] = await this.objects([object]);
    return converted;
  }

  /** Converts objects and preserves their order. @throws StatusError if the conversion fails. */
  async objects(objects: readonly CachedObject[]): Promise<readonly CachedObject[]> {
    const { read, selectableFields } = this.#options;
    const missing = objects.filter((each) => !this.#isOwn(each) && !this.#converted.has(each));
    for (const batch of batchesOf(missing)) {
      const parsed = await read(batch.map(({ bytes }) => parseCached(bytes)));
      for (const [i, each] of batch.entries()) {
        const object = parsed[i];
        if (object === undefined) continue;
        const bytes = Buffer.from(JSON.stringify(object));
        this.#converted.set(each, newCachedObject(each.key, each.revision, bytes, object, selectableFields));
      }
    }
    return objects.map((each) => this.#converted.get(each) ?? each);
  }

  #isOwn({ bytes }: CachedObject): boolean {
    const head = this.#ownHead;
    return head !== undefined && bytes.length > head.length && head.compare(bytes, 0, head.length) === 0;
  }

  /** Converts a watch event. All watches of this version share the result. */
  async event(event: CacheEvent): Promise<CacheEvent> {
    let converted = this.#events.get(event);
    if (converted === undefined) this.#events.set(event, (converted = this.#newEvent(event)));
    return await converted;
  }

  async #newEvent({ type, object, previous }: CacheEvent): Promise<CacheEvent> {
    const [now = object, before] = await this.objects(previous === undefined ? [object] : [object, previous]);
    return new CacheEvent(type, now, before);
  }
}

function* batchesOf(objects: readonly CachedObject[]): Generator<readonly CachedObject[]> {
  let batch: CachedObject[] = [];
  let bytes = 0;
  for (const object of objects) {
    if (batch.length > 0 && bytes + object.bytes.length > REVIEW_BYTES_MAX) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(object);
    bytes += object.bytes.length;
  }
  if (batch.length > 0) yield batch;
}
