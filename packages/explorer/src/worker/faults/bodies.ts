/** Reads the facts of a call from its decoded bodies, which may have any shape. */
import { createHash } from 'node:crypto';
import type { Answer, Call } from './fault.ts';

interface Body {
  readonly metadata?: {
    readonly uid?: unknown;
    readonly name?: unknown;
    readonly resourceVersion?: unknown;
    readonly deletionGracePeriodSeconds?: unknown;
    readonly finalizers?: readonly unknown[];
  };
  readonly items?: unknown;
  readonly preconditions?: { readonly resourceVersion?: unknown };
}

export function isConditional(body: unknown): boolean {
  if (Array.isArray(body))
    return body.some(
      (each: { op?: unknown; path?: unknown } | null) =>
        each?.op === 'replace' && each.path === '/metadata/resourceVersion',
    );
  const { metadata, preconditions } = (body ?? {}) as Body;
  return Boolean(metadata?.resourceVersion ?? preconditions?.resourceVersion);
}

export function nameOf(object: unknown): string {
  const name = (object as Body | null | undefined)?.metadata?.name;
  return typeof name === 'string' ? name : '';
}

export const revisionOf = (object: unknown): number =>
  Number((object as Body | null | undefined)?.metadata?.resourceVersion);

/** @param before the store's revision when the write began */
export function effectOf(call: Call, code: number, result: unknown, before: number): Call['effect'] {
  if (code >= 300) return undefined;
  if (code === 201) return 'create';
  if (call.verb.startsWith('delete')) return 'delete';
  const { deletionGracePeriodSeconds, finalizers = [] } = (result as Body | null | undefined)?.metadata ?? {};
  // Removing the last finalizer returns the object without storing it.
  if (deletionGracePeriodSeconds === 0 && finalizers.length === 0 && call.subresource === '') return 'delete';
  return revisionOf(result) > before ? 'update' : undefined;
}

/** A list's own `resourceVersion` is left out, because it changes with every write to the cluster. */
export function answerOf({ verb }: Call, result: unknown): Answer {
  const items = verb === 'list' ? (result as Body | null | undefined)?.items : [result];
  const objects = (Array.isArray(items) ? items : []) as readonly (Body | null | undefined)[];
  const uids = JSON.stringify(objects.map((each) => each?.metadata?.uid));
  return {
    objects: createHash('sha256').update(uids).digest('base64'),
    revision: objects.reduce((highest, each) => Math.max(highest, revisionOf(each) || 0), 0),
  };
}
