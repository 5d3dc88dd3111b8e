import { findCondition, keyOf, wellKnownAnnotations, type Pod, type Service, type Stored } from '@naru/api';

interface Seen {
  readonly service: string;
  /** The last transition time of each pod's Ready condition, by pod name. */
  readonly pods: ReadonlyMap<string, string>;
}

/** Computes each Service's last-change-trigger-time annotation. Times are RFC 3339 strings, which sort chronologically. */
export class TriggerTimes {
  readonly #seen = new Map<string, Seen>();

  /** Returns the time of the earliest change since the previous call, or undefined if no change has a timestamp. */
  next(service: Stored<Service>, pods: readonly Stored<Pod>[]): string | undefined {
    const key = keyOf(service);
    const created = service.metadata.creationTimestamp ?? '';
    const last = this.#seen.get(key);
    const times = new Map(
      pods.map(({ metadata, status }) => [
        metadata.name,
        findCondition(status?.conditions, 'Ready')?.lastTransitionTime ?? '',
      ]),
    );
    this.#seen.set(key, { service: created, pods: times });
    if (last === undefined) return created === '' ? undefined : created;
    const changed = [...times].filter(([name, time]) => time > (last.pods.get(name) ?? '')).map(([, time]) => time);
    if (created > last.service) changed.push(created);
    return changed.toSorted()[0];
  }

  forget(key: string): void {
    this.#seen.delete(key);
  }
}

/** Returns the annotations with last-change-trigger-time set, or removed if `triggerTime` is undefined. */
export function withTriggerTime(
  { [wellKnownAnnotations.lastChangeTriggerTime]: _before, ...others }: Readonly<Record<string, string>> = {},
  triggerTime: string | undefined,
): Record<string, string> {
  return triggerTime === undefined ? others : { ...others, [wellKnownAnnotations.lastChangeTriggerTime]: triggerTime };
}
