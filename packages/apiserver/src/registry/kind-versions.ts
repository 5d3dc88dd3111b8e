/** The API versions of a kind and the conversion between them, as managedFields tracking needs them. */
import {
  apiVersionOf,
  builtInResources,
  conversionOf,
  type KindModel,
  type Resource,
  type UnstructuredObject,
  type Versioned,
} from '@naru/api';
import type { EquivalentResources } from './admission.ts';

export interface KindVersions {
  /** The schema of a version, or undefined if the version does not exist. */
  modelOf(apiVersion: string): KindModel | undefined;
  /** Converts without mutating the argument. @throws StatusError to be returned to the client. */
  convert(object: UnstructuredObject, apiVersion: string): UnstructuredObject | Promise<UnstructuredObject>;
}

/** The versions of a built-in kind: the storage version and those that are converted from it. */
export function builtInVersions(stored: Resource): KindVersions {
  const versions = new Map([stored, ...viewsOf(stored)].map((each) => [apiVersionOf(each), each]));
  return {
    modelOf: (apiVersion) => versions.get(apiVersion),
    convert: (object, apiVersion) => {
      const [from, to] = [versions.get(object.apiVersion), versions.get(apiVersion)];
      const hub = (from === undefined ? undefined : conversionOf(from)?.toHub(object)) ?? object;
      return (to === undefined ? undefined : conversionOf(to)?.fromHub(hub)) ?? hub;
    },
  };
}

/** The same versions for admission's `matchPolicy: Equivalent`. Undefined if there is only one. */
export function builtInEquivalents(stored: Resource): EquivalentResources | undefined {
  const views = viewsOf(stored);
  if (views.length === 0) return undefined;
  const versions = builtInVersions(stored);
  return {
    resources: [stored, ...views],
    convert: async (object, to) => await versions.convert(object, apiVersionOf(to)),
  };
}

function viewsOf(stored: Resource): readonly Resource[] {
  return builtInResources.filter((each) => conversionOf(each)?.hub === stored);
}

/** Runs a generator to completion, performing each version conversion that it yields. */
export async function runWithConversion<T>(work: Versioned<T>, versions: KindVersions): Promise<T> {
  let step = work.next();
  while (step.done !== true) step = work.next(await versions.convert(step.value.object, step.value.apiVersion));
  return step.value;
}
