import { findCondition, keyOf, wellKnownAnnotations, type Pod, type Service, type Stored } from '@naru/api';

interface Seen {
  readonly service: string;
  /** When pods became ready or ceased to be, by their names. */
  readonly pods: ReadonlyMap<string, string>;
}

/** Remembers of each Service which changes its endpoints have been written for. Times are those of the API, which sort as texts. */
export class TriggerTimes {
  readonly #seen = new Map<string, Seen>();

  /** The first change since this was asked last; undefined: none that has a time. */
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

/** Annotations of what is written now. */
export function withTriggerTime(
  { [wellKnownAnnotations.lastChangeTriggerTime]: _before, ...others }: Readonly<Record<string, string>> = {},
  triggerTime: string | undefined,
): Record<string, string> {
  return triggerTime === undefined ? others : { ...others, [wellKnownAnnotations.lastChangeTriggerTime]: triggerTime };
}
