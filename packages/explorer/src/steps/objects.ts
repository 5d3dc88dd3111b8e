/** Finds the objects that a test addresses. */
import { findResourceByKind, isNotFound, parseApiVersion, type Resource, type Stored } from '@naru/api';
import { listAll } from '@naru/client';
import type { RunOptions } from './context.ts';
import type { TestObject } from './model.ts';

export type Found = Stored & TestObject;

/** Whether the kind is not built into the API server. A group's name does not tell: Gateways are custom resources. */
export const isCustomResource = ({ apiVersion, kind }: TestObject): boolean =>
  findResourceByKind({ ...parseApiVersion(apiVersion), kind }) === undefined;

interface Place {
  readonly resource: Resource;
  readonly namespace: string | undefined;
}

const selectorOf = ({ metadata }: TestObject): string =>
  Object.entries(metadata?.labels ?? {})
    .map((pair) => pair.join('='))
    .join(',');

export function labelOf(address: TestObject): string {
  const { kind, metadata } = address;
  const selector = selectorOf(address);
  return metadata?.name ? `${kind}/${metadata.name}` : selector === '' ? kind : `${kind} with ${selector}`;
}

export async function placeOf(address: TestObject, { discovery, namespace }: RunOptions): Promise<Place> {
  const resource = await discovery.byKind(address.apiVersion, address.kind);
  return { resource, namespace: (resource.namespaced && (address.metadata?.namespace || namespace)) || undefined };
}

/** The object with the name or, without a name, those with the labels. */
export async function findObjects(address: TestObject, options: RunOptions): Promise<Found[]> {
  const { client } = options;
  const { apiVersion, kind, metadata } = address;
  const { resource, namespace } = await placeOf(address, options);
  try {
    const found = metadata?.name
      ? [await client.get(resource, metadata.name, { namespace })]
      : (await listAll(client, resource, { namespace, labelSelector: selectorOf(address) })).items;
    // The items of a built-in kind's list have no type.
    return found.map((each) => ({ ...each, apiVersion, kind }));
  } catch (error) {
    if (metadata?.name && isNotFound(error)) return [];
    throw error;
  }
}
