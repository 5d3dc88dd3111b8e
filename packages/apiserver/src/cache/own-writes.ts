import type { Stored, UnstructuredObject } from '@naru/api';

/** Writes whose events have not arrived yet. Further ones are parsed, so a stalled store watch cannot fill the memory. */
export const OWN_WRITES_MAX = 1024;
/** The same for the size of their values. */
export const OWN_BYTES_MAX = 4 * 1024 * 1024;

interface OwnWrite {
  readonly object: UnstructuredObject;
  /** The JSON that is put; undefined for a deletion. */
  readonly value: Buffer | undefined;
}

/**
 * The objects that this server is writing, so that the watch cache need not parse them when the store reports the change. An object
 * is used only if the event proves that it is the stored one. Only the object and its `metadata` are copied: the writer must not
 * modify anything below them.
 */
export class OwnWrites {
  readonly #writes = new Map<string, OwnWrite>();
  #bytes = 0;

  /** Announces a put of `value`, which encodes `object`. */
  expectPut(key: string, object: UnstructuredObject, value: Buffer): void {
    this.#expect(key, object, value);
  }

  /** Announces the deletion of an object, which has the resourceVersion that it was read at. */
  expectDelete(key: string, object: UnstructuredObject): void {
    this.#expect(key, object, undefined);
  }

  #expect(key: string, object: UnstructuredObject, value: Buffer | undefined): void {
    this.#take(key);
    const bytes = this.#bytes + (value?.length ?? 0);
    if (this.#writes.size >= OWN_WRITES_MAX || bytes > OWN_BYTES_MAX) return;
    this.#writes.set(key, { object: { ...object, metadata: { ...object.metadata } }, value });
    this.#bytes = bytes;
  }

  /** Withdraws the announcement of a write that failed. */
  cancel(key: string): void {
    this.#take(key);
  }

  clear(): void {
    this.#writes.clear();
    this.#bytes = 0;
  }

  /** The object that a put at `revision` stored, if this server announced the same bytes. */
  takePut(key: string, value: Buffer, revision: number): Stored<UnstructuredObject> | undefined {
    const write = this.#take(key);
    if (write?.value?.equals(value) !== true) return undefined;
    write.object.metadata.resourceVersion = String(revision);
    return write.object as Stored<UnstructuredObject>;
  }

  /** The last state of a deleted object, if this server announced the deletion of the version at `revision`. */
  takeDelete(key: string, revision: number): Stored<UnstructuredObject> | undefined {
    const write = this.#take(key);
    if (write === undefined || write.value !== undefined) return undefined;
    return write.object.metadata.resourceVersion === String(revision)
      ? (write.object as Stored<UnstructuredObject>)
      : undefined;
  }

  #take(key: string): OwnWrite | undefined {
    const write = this.#writes.get(key);
    if (write === undefined) return undefined;
    this.#writes.delete(key);
    this.#bytes -= write.value?.length ?? 0;
    return write;
  }
}
