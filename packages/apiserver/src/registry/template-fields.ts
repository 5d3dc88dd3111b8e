import { BoundedMap, cloneJson, equalJson, formatTime, type ObjectMeta, type UnstructuredObject } from '@naru/api';
import type { RequestContext } from '../request/request-context.ts';

/** Templates that are remembered. The oldest makes room for a new one. */
export const TEMPLATES_MAX = 64;
/** A pod with longer JSON is not remembered. Rejected requests and dry runs could otherwise fill the heap. */
export const TEMPLATE_LENGTH_MAX = 32 * 1024;

interface Template {
  /** The object before tracking, without its name. */
  readonly object: UnstructuredObject;
  readonly entry: NonNullable<ObjectMeta['managedFields']>[number];
}

/**
 * Remembers the managedFields of new pods by `generateName`. A controller creates many equal pods from one template, and comparing
 * two pods is several times cheaper than computing the fields of one.
 */
export class TemplateFields {
  readonly #templates = new BoundedMap<string, Template>(TEMPLATES_MAX);

  /** Sets the managedFields of a new object, by calling `track` unless an equal request has been tracked before. */
  async set(
    object: UnstructuredObject,
    { fieldManager, nowMs }: Pick<RequestContext, 'fieldManager' | 'nowMs'>,
    track: () => Promise<void>,
  ): Promise<void> {
    const { generateName, managedFields } = object.metadata;
    if (generateName === undefined || managedFields !== undefined || fieldManager?.applies !== false)
      return await track();
    const unnamed = { ...object, metadata: { ...object.metadata, name: '' } };
    const known = this.#templates.get(generateName);
    if (known?.entry.manager === fieldManager.name && equalJson(known.object, unnamed)) {
      object.metadata = { ...object.metadata, managedFields: [{ ...known.entry, time: formatTime(nowMs) }] };
      return;
    }
    await track();
    const [entry] = object.metadata.managedFields ?? [];
    if (entry === undefined || JSON.stringify(unnamed).length > TEMPLATE_LENGTH_MAX) return;
    this.#templates.set(generateName, { object: cloneJson(unnamed), entry: { ...entry } });
  }
}
