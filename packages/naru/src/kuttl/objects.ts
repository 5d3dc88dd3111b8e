/** Writes and checks a step's objects by kuttl's rules. */
import { basename } from 'node:path';
import { isAlreadyExists, isConflict, isNotFound, type KubeObject, type Resource, type Stored } from '@naru/api';
import { listAll, type Client } from '@naru/client';
import { messageOf } from '@naru/component/message-of';
import { isUnreachable, section, type Discovery } from '@naru/testing/command';
import type { Document } from './documents.ts';
import { retry } from './retry.ts';
import { mismatches } from './subset.ts';

/** Of the objects that fail to match a pattern without a name, the closest are shown. */
const CANDIDATES_SHOWN = 3;

export interface ObjectOptions {
  readonly client: Client;
  readonly discovery: Discovery;
  /** For objects that name none. */
  readonly namespace: string;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

interface Place {
  readonly resource: Resource;
  readonly namespace: string | undefined;
}

const selectorOf = ({ object }: Document): string =>
  Object.entries(object.metadata?.labels ?? {})
    .map((pair) => pair.join('='))
    .join(',');

function labelOf(document: Document): string {
  const { kind, metadata } = document.object;
  const selector = selectorOf(document);
  return metadata?.name ? `${kind}/${metadata.name}` : selector === '' ? kind : `${kind} with ${selector}`;
}

async function placeOf({ object }: Document, { discovery, namespace }: ObjectOptions): Promise<Place> {
  const resource = await discovery.byKind(object.apiVersion, object.kind);
  return { resource, namespace: resource.namespaced ? object.metadata?.namespace || namespace : undefined };
}

/** The object with the document's name or, without a name, those with its labels. */
async function find(document: Document, options: ObjectOptions): Promise<readonly Stored[]> {
  const { client } = options;
  const { resource, namespace } = await placeOf(document, options);
  const name = document.object.metadata?.name;
  if (!name) return (await listAll(client, resource, { namespace, labelSelector: selectorOf(document) })).items;
  try {
    return [await client.get(resource, name, { namespace })];
  } catch (error) {
    if (isNotFound(error)) return [];
    throw error;
  }
}

/** Repeats a write while a webhook is down, or another write interferes. */
async function write(
  verb: string,
  document: Document,
  options: ObjectOptions,
  attempt: () => Promise<void>,
): Promise<void> {
  const isTransient = (error: unknown): boolean => isConflict(error) || isAlreadyExists(error) || isUnreachable(error);
  const failure = await retry(
    async () =>
      await attempt().then(
        () => undefined,
        (error: unknown) => ({ error }),
      ),
    (result) => result === undefined || !isTransient(result.error),
    options,
  );
  if (failure !== undefined)
    throw new Error(`${basename(document.file)}: failed to ${verb} ${labelOf(document)}: ${messageOf(failure.error)}`);
}

/** Creates the object or, if it exists, sends it as a JSON merge patch. */
export async function applyObject(document: Document, options: ObjectOptions): Promise<void> {
  const { client } = options;
  await write('apply', document, options, async () => {
    const { resource, namespace } = await placeOf(document, options);
    const { metadata } = document.object;
    const [stored] = metadata?.name ? await find(document, options) : [];
    // The patch is unconditional, also for an object that was saved from a cluster.
    const body = { ...document.object, metadata: { ...metadata, namespace, resourceVersion: undefined } };
    if (stored === undefined) await client.create(resource, body as unknown as KubeObject, { namespace });
    else await client.patch(resource, stored.metadata.name, 'merge', body, { namespace });
  });
}

/** @returns a reference to each object whose deletion has been requested */
export async function deleteObjects(reference: Document, options: ObjectOptions): Promise<Document[]> {
  const deleted = new Map<string, Document>();
  await write('delete', reference, options, async () => {
    const { resource, namespace } = await placeOf(reference, options);
    for (const { metadata } of await find(reference, options)) {
      const { name } = metadata;
      await options.client.delete(resource, name, { namespace }).catch((error: unknown) => {
        if (!isNotFound(error)) throw error;
      });
      const object = { ...reference.object, metadata: { name, ...(namespace !== undefined && { namespace }) } };
      deleted.set(name, { ...reference, object });
    }
  });
  return [...deleted.values()];
}

/** A failed read counts as a mismatch, since the next attempt may succeed. */
async function check(
  document: Document,
  options: ObjectOptions,
  judge: (
    found: readonly { readonly stored: Stored; readonly label: string; readonly fields: readonly string[] }[],
  ) => string[],
): Promise<string[]> {
  const { apiVersion, kind } = document.object;
  const problems = await find(document, options).then(
    (objects) =>
      judge(
        objects.map((stored) => ({
          stored,
          label: `${kind}/${stored.metadata.name}`,
          // The items of a built-in kind's list have no type.
          fields: mismatches(document.object, { ...stored, apiVersion, kind }),
        })),
      ),
    (error: unknown) => [`${labelOf(document)}: ${messageOf(error)}`],
  );
  return problems.map((each) => `${basename(document.file)}: ${each}`);
}

/** @returns what differs, unless some object matches the pattern */
export async function checkPresent(pattern: Document, options: ObjectOptions): Promise<string[]> {
  return await check(pattern, options, (found) => {
    if (found.length === 0)
      return [pattern.object.metadata?.name ? `${labelOf(pattern)} does not exist` : `there is no ${labelOf(pattern)}`];
    if (found.some(({ fields }) => fields.length === 0)) return [];
    return found
      .toSorted((a, b) => a.fields.length - b.fields.length)
      .slice(0, CANDIDATES_SHOWN)
      .map(({ label, fields }) => section(`${label} does not match:`, fields).join('\n'));
  });
}

/** @returns the objects that match the pattern */
export async function checkAbsent(pattern: Document, options: ObjectOptions): Promise<string[]> {
  return await check(pattern, options, (found) =>
    found.filter(({ fields }) => fields.length === 0).map(({ label }) => `${label} matches, but must not`),
  );
}

export async function checkDeleted(reference: Document, options: ObjectOptions): Promise<string[]> {
  return await check(reference, options, (found) =>
    found.map(({ label, stored: { metadata } }) => {
      const finalizers = metadata.finalizers?.length ? `, with the finalizers ${metadata.finalizers.join(', ')}` : '';
      return `${label} still exists${finalizers}`;
    }),
  );
}
