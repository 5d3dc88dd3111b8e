/** Template hashes and revision annotations of a Deployment's ReplicaSets. */
import {
  fnv32a,
  parseTime,
  safeEncodeString,
  wellKnownAnnotations,
  type Deployment,
  type Named,
  type PodTemplateSpec,
  type ReplicaSet,
  type Stored,
} from '@naru/api';
import { canonicalJson } from '../../canonical-json.ts';
import { sameTemplate } from '../../same-template.ts';

export const HASH_LABEL = 'pod-template-hash';
export const REVISION = wellKnownAnnotations.deploymentRevision;
const REVISION_HISTORY = 'deployment.kubernetes.io/revision-history';
export const DESIRED_REPLICAS = 'deployment.kubernetes.io/desired-replicas';
export const MAX_REPLICAS = 'deployment.kubernetes.io/max-replicas';
export const ROLLBACK_TO = 'deprecated.deployment.rollback.to';
/** Maximum length of the revision history annotation, in characters (upstream's value). */
const REVISION_HISTORY_LENGTH_MAX = 2000;

/** Annotations that are not copied from a Deployment to its ReplicaSets. */
export const notCopied: ReadonlySet<string> = new Set([
  wellKnownAnnotations.lastApplied,
  REVISION,
  REVISION_HISTORY,
  DESIRED_REPLICAS,
  MAX_REPLICAS,
  ROLLBACK_TO,
]);

/** The value of the pod-template-hash label. It depends only on the template and the collision count. */
export function templateHash(template: PodTemplateSpec, collisionCount: number | undefined): string {
  const text = canonicalJson(withoutHash(template)) + (collisionCount === undefined ? '' : String(collisionCount));
  return safeEncodeString(String(fnv32a(text)));
}

export function withoutHash(template: PodTemplateSpec): PodTemplateSpec {
  const { metadata, ...rest } = template;
  const { labels, ...others } = metadata ?? {};
  const { [HASH_LABEL]: _, ...plain } = labels ?? {};
  return {
    ...rest,
    metadata: { ...others, ...(Object.keys(plain).length === 0 ? {} : { labels: plain }) },
  };
}

export function equalIgnoreHash(a: PodTemplateSpec | undefined, b: PodTemplateSpec | undefined): boolean {
  return sameTemplate(withoutHash(a ?? {}), withoutHash(b ?? {}));
}

export function byCreation(a: Named<ReplicaSet>, b: Named<ReplicaSet>): number {
  const difference = parseTime(a.metadata.creationTimestamp) - parseTime(b.metadata.creationTimestamp);
  if (difference !== 0 && !Number.isNaN(difference)) return difference;
  return a.metadata.name < b.metadata.name ? -1 : 1;
}

/**
 * The ReplicaSet that matches the current template. Several match if their stored templates differ only in zero values.
 * The highest revision has the pods, so it wins. After that the oldest does, so that all syncs agree.
 */
export function findNewReplicaSet(
  deployment: Stored<Deployment>,
  replicaSets: readonly Named<ReplicaSet>[],
): Named<ReplicaSet> | undefined {
  return replicaSets
    .toSorted((a, b) => byRevision(b, a) || byCreation(a, b))
    .find(({ spec }) => equalIgnoreHash(spec?.template, deployment.spec?.template));
}

/** Parses a revision annotation as an int64. Returns undefined if it is invalid. */
export function parseRevision(text: string): bigint | undefined {
  if (!/^[+-]?\d{1,19}$/u.test(text)) return undefined;
  const revision = BigInt(text.replace('+', ''));
  return BigInt.asIntN(64, revision) === revision ? revision : undefined;
}

export function revisionOf({ metadata }: Named<ReplicaSet>): bigint {
  return parseRevision(metadata.annotations?.[REVISION] ?? '') ?? 0n;
}

export function byRevision(a: Named<ReplicaSet>, b: Named<ReplicaSet>): number {
  return Number(revisionOf(a) - revisionOf(b));
}

export function maxRevision(replicaSets: readonly Named<ReplicaSet>[]): bigint {
  return replicaSets.map(revisionOf).reduce((max, each) => (each > max ? each : max), 0n);
}

/**
 * The new ReplicaSet's annotations: those copied from the Deployment, the revision and, after a rollback, the ReplicaSet's
 * earlier revisions.
 */
export function newReplicaSetAnnotations(
  deployment: Stored<Deployment>,
  present: Readonly<Record<string, string>>,
  revision: bigint,
): Record<string, string> {
  const next = { ...present };
  for (const [name, value] of Object.entries(deployment.metadata.annotations ?? {}))
    if (!notCopied.has(name)) next[name] = value;
  const { [REVISION]: text = '' } = present;
  const old = text === '' ? 0n : parseRevision(text);
  if (old !== undefined && old < revision) {
    next[REVISION] = String(revision);
    if (text !== '') {
      const history = (present[REVISION_HISTORY] ?? '').split(',').filter((each) => each !== '');
      history.push(text);
      // Keep the newest revisions that fit whole.
      next[REVISION_HISTORY] = `,${history.join(',')}`
        .slice(-REVISION_HISTORY_LENGTH_MAX - 1)
        .split(',')
        .slice(1)
        .join(',');
    }
  }
  return next;
}

/** Adds the desired-replicas and max-replicas annotations, on which proportional scaling is based. */
export function withReplicasAnnotations(
  present: Readonly<Record<string, string>>,
  desired: number,
  max: number,
): Record<string, string> {
  return { ...present, [DESIRED_REPLICAS]: String(desired), [MAX_REPLICAS]: String(max) };
}
