/** Converts cached objects to another version through a conversion webhook. */
import { getOrInsert, type Stored, type UnstructuredObject } from '@naru/api';
import { CacheEvent } from '../../cache/cache-event.ts';
import { newCachedObject, type CachedObject, type SelectableFields } from '../../cache/cached-object.ts';
import { batchesOf } from '../../long-work/batches.ts';
import { parseCached } from './table.ts';

/** Maximum total size of the objects in one ConversionReview. A larger object is sent alone. */
const REVIEW_BYTES_MAX = 8 * 1024 * 1024;

interface ObjectConverterOptions {
  readonly selectableFields: SelectableFields;
  /** Converts stored objects to the served version. */
  readonly read: (objects: readonly Stored<UnstructuredObject>[]) => Promise<readonly Stored<UnstructuredObject>[]>;
}

export class ObjectConverter {
  readonly #options: ObjectConverterOptions;
  /** Conversion results, kept as long as the source object is cached, like upstream's per-version watch cache. */
  readonly #converted = new WeakMap<CachedObject, CachedObject>();
  readonly #events = new WeakMap<CacheEvent, Promise<CacheEvent>>();

  constructor(options: ObjectConverterOptions) {
    this.#options = options;
  }

  async object(object: CachedObject): Promise<CachedObject> {
    const [converted = object] = await this.objects([object]);
    return converted;
  }

  /** Converts objects and preserves their order. @throws StatusError if the conversion fails. */
  async objects(objects: readonly CachedObject[]): Promise<readonly CachedObject[]> {
    const { read, selectableFields } = this.#options;
    const missing = objects.filter((each) => !this.#converted.has(each));
    for (const batch of batchesOf(missing, ({ bytes }) => bytes.length, { bytesMax: REVIEW_BYTES_MAX })) {
      const parsed = await read(batch.map(({ bytes }) => parseCached(bytes)));
      for (const [i, each] of batch.entries()) {
        const object = parsed[i];
        if (object === undefined) continue;
        const bytes = Buffer.from(JSON.stringify(object));
        const isSame = bytes.equals(each.bytes);
        this.#converted.set(
          each,
          isSame ? each : newCachedObject(each.key, each.revision, bytes, object, selectableFields),
        );
      }
    }
    return objects.map((each) => this.#converted.get(each) ?? each);
  }

  /** Converts a watch event. All watches of this version share the result. */
  async event(event: CacheEvent): Promise<CacheEvent> {
    return await getOrInsert(this.#events, event, async () => await this.#newEvent(event));
  }

  async #newEvent({ type, object, previous }: CacheEvent): Promise<CacheEvent> {
    const [now = object, before] = await this.objects(previous === undefined ? [object] : [object, previous]);
    return new CacheEvent(type, now, before);
  }
}
