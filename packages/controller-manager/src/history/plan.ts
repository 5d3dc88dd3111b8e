/** Plans ControllerRevisions, the pod template history of a DaemonSet or StatefulSet. */
import {
  derivedName,
  fnv32a,
  isJsonObject,
  newControllerRef,
  parseTime,
  safeEncodeString,
  type ControllerRevision,
  type Named,
  type PodTemplateSpec,
  type Resource,
  type Stored,
} from '@naru/api';
import { canonicalJson } from '../canonical-json.ts';
import { sameTemplate } from '../same-template.ts';

export const HASH_LABEL = 'controller-revision-hash';
export const REVISION_HASH_LABEL = 'controller.kubernetes.io/hash';

/** Upstream's default revisionHistoryLimit. */
export const HISTORY_LIMIT = 10;

export interface RevisionOwner {
  readonly object: Stored;
  readonly resource: Resource;
  readonly template: PodTemplateSpec;
  readonly collisionCount: number | undefined;
  /** The label that holds the hash on this owner's revisions. */
  readonly hashLabel: typeof HASH_LABEL | typeof REVISION_HASH_LABEL;
}

export interface HistoryPlan {
  /** The revision of the current template. `write` indicates whether it must be created or updated. */
  readonly update: Named<ControllerRevision>;
  readonly write: 'create' | 'update' | 'none';
  /** All revisions in ascending order, ending with `update`. */
  readonly all: readonly Named<ControllerRevision>[];
  /** The other revisions of the current template, such as one from a restored backup. */
  readonly duplicates: readonly Named<ControllerRevision>[];
}

/**
 * A revision's data: the strategic merge patch that restores the template. `kubectl rollout undo` compares it byte for byte with
 * Go's encoding of a map, so the keys are sorted.
 */
function dataOf(template: PodTemplateSpec): Record<string, unknown> {
  return sortKeys({ spec: { template: { ...template, $patch: 'replace' } } });
}

function sortKeys<T>(value: T): T {
  if (Array.isArray(value)) return value.map(sortKeys) as T;
  if (!isJsonObject(value)) return value;
  const keys = Object.keys(value).filter((key) => value[key] !== undefined);
  return Object.fromEntries(keys.toSorted().map((key) => [key, sortKeys(value[key])])) as T;
}

/** The pod template that a revision holds. */
export function templateOf({ data }: Named<ControllerRevision>): PodTemplateSpec {
  const { spec } = data as { readonly spec?: { readonly template?: PodTemplateSpec & { $patch?: string } } };
  const { $patch: _, metadata: { creationTimestamp: _time, ...metadata } = {}, ...template } = spec?.template ?? {};
  return { metadata, ...template };
}

/** Whether the revision is one of this template. creationTimestamp does not count: older revisions have null in its place. */
export function holdsTemplate(revision: Named<ControllerRevision>, template: PodTemplateSpec): boolean {
  const { creationTimestamp: _, ...metadata } = template.metadata ?? {};
  return sameTemplate(templateOf(revision), { ...template, metadata });
}

/** A count of 0 hashes like none, since a StatefulSet's first status sets it, possibly before the first revision is cached. */
function revisionHash(template: PodTemplateSpec, collisionCount = 0): string {
  return safeEncodeString(String(fnv32a(`${canonicalJson(template)}${collisionCount === 0 ? '' : collisionCount}`)));
}

function ascending(a: Named<ControllerRevision>, b: Named<ControllerRevision>): number {
  if (a.revision !== b.revision) return a.revision - b.revision;
  const older = parseTime(a.metadata.creationTimestamp) - parseTime(b.metadata.creationTimestamp);
  return older || (a.metadata.name < b.metadata.name ? -1 : 1);
}

/** Finds or builds the revision of the current template. After a rollback, the old revision is renumbered as the latest. */
export function planHistory(owner: RevisionOwner, present: readonly Named<ControllerRevision>[]): HistoryPlan {
  const revisions = present.toSorted(ascending);
  const { current = [], old = [] } = Object.groupBy(revisions, (each) =>
    holdsTemplate(each, owner.template) ? 'current' : 'old',
  );
  const [equal, duplicates] = [current.at(-1), current.slice(0, -1)];
  const next = (old.at(-1)?.revision ?? 0) + 1;
  if (equal !== undefined) {
    if (equal.revision >= next) return { update: equal, write: 'none', all: revisions, duplicates };
    const update = { ...equal, revision: next };
    return { update, write: 'update', all: [...revisions.filter((each) => each !== equal), update], duplicates };
  }
  const hash = revisionHash(owner.template, owner.collisionCount);
  const { name, namespace, annotations } = owner.object.metadata;
  const update: Named<ControllerRevision> = {
    apiVersion: 'apps/v1',
    kind: 'ControllerRevision',
    metadata: {
      name: derivedName(name, `-${hash}`),
      ...(namespace === undefined ? {} : { namespace }),
      labels: { ...owner.template.metadata?.labels, [owner.hashLabel]: hash },
      // Includes the change-cause annotation, which `kubectl rollout history` shows.
      ...(annotations === undefined ? {} : { annotations }),
      ownerReferences: [newControllerRef(owner.object, owner.resource)],
    },
    data: dataOf(owner.template),
    revision: next,
  };
  return { update, write: 'create', all: [...revisions, update], duplicates };
}

/** Returns the oldest revisions that are not `live` and exceed a StatefulSet's history limit. A negative limit keeps all. */
export function planTruncation(
  all: readonly Named<ControllerRevision>[],
  live: ReadonlySet<string>,
  limit = HISTORY_LIMIT,
): readonly Named<ControllerRevision>[] {
  if (limit < 0) return [];
  const unused = all.filter(({ metadata }) => !live.has(metadata.name));
  return unused.slice(0, Math.max(0, unused.length - limit));
}
