import { controllerOf, type KubeObject, type Selector } from '@naru/api';

interface ClaimPlan<T> {
  /** Owned objects that match the selector. */
  readonly owned: readonly T[];
  /** Orphans that match the selector. */
  readonly adopt: readonly T[];
  /** Owned objects that do not match the selector. */
  readonly release: readonly T[];
}

/** Sorts the candidates into owned, adopted and released objects, following upstream's ControllerRef rules. */
export function planClaims<T extends KubeObject>(
  owner: KubeObject,
  selector: Selector,
  candidates: readonly T[],
  isMember: (candidate: T) => boolean = () => true,
): ClaimPlan<T> {
  const owned: T[] = [];
  const adopt: T[] = [];
  const release: T[] = [];
  const deleting = owner.metadata.deletionTimestamp !== undefined;
  for (const candidate of candidates) {
    if (candidate.metadata.namespace !== owner.metadata.namespace) continue;
    const controller = controllerOf(candidate);
    const selected = selector.matches(candidate.metadata.labels) && isMember(candidate);
    if (controller === undefined) {
      if (!deleting && selected && candidate.metadata.deletionTimestamp === undefined) adopt.push(candidate);
    } else if (controller.uid === owner.metadata.uid) {
      if (selected) owned.push(candidate);
      else if (!deleting) release.push(candidate);
    }
  }
  return { owned, adopt, release };
}
