/** Finds the author of a write. The API server makes the writer the manager of every field that the write changed. */
import { isJsonObject, type KubeObject } from '@naru/api';
import type { Actor, Step } from '../protocol.ts';
import type { Difference, PathStep } from './object-diff.ts';

/** How many of a write's changes are looked up. */
const DIFFERENCES_MAX = 50;

function actorOf(name: string): Actor {
  if (name === 'kubelet') return 'kubelet';
  if (name.endsWith('scheduler')) return 'scheduler';
  return name.includes('controller') ? 'controller' : 'client';
}

export const authorNamed = (name: string): NonNullable<Step['author']> => ({ name, actor: actorOf(name) });

/** Whether a `fieldsV1` set contains the path, or an atomic value that holds it. */
function owns(fields: unknown, [step, ...rest]: readonly PathStep[]): boolean {
  if (!isJsonObject(fields)) return false;
  if (step === undefined) return true;
  if (typeof step === 'string' && Object.hasOwn(fields, `f:${step}`)) return owns(fields[`f:${step}`], rest);
  const keys = Object.keys(fields);
  if (keys.length === 0 || typeof step === 'string') return keys.length === 0;
  const wanted = 'index' in step ? '' : JSON.stringify(step.value);
  return keys.some((key) => key.includes(wanted) && key !== '.' && owns(fields[key], rest));
}

/** The manager of most of the changed fields; undefined if none has a manager, as after a binding or a deletion. */
export function authorOf(object: KubeObject, changed: readonly Difference[]): Step['author'] {
  const paths = changed.filter(({ after }) => after !== undefined).slice(0, DIFFERENCES_MAX);
  const [best] = (object.metadata.managedFields ?? [])
    .filter(({ fieldsV1 }) => Object.keys(fieldsV1 ?? {}).length > 0)
    .map(({ manager = '', fieldsV1 }) => ({ manager, owned: paths.filter(({ path }) => owns(fieldsV1, path)).length }))
    .filter(({ owned }) => owned > 0)
    .toSorted((a, b) => b.owned - a.owned);
  return best === undefined ? undefined : authorNamed(best.manager);
}
