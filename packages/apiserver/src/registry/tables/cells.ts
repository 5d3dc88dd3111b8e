/** Cell formatters shared by the tables of several kinds. */
import type { PodSpec } from '@naru/api';

/** Maximum number of list items shown in a cell. */
export const SHOWN_MAX = 3;

export const orNone = (text: string | undefined): string => (text === undefined || text === '' ? '<none>' : text);
export const orUnset = (text: string | undefined): string => (text === undefined || text === '' ? '<unset>' : text);

/** Formats labels as `a=1,b=2`, or `<none>` if there are none. */
export function formatLabels(labels: Readonly<Record<string, string>> | undefined): string {
  return orNone(
    Object.entries(labels ?? {})
      .map(([key, value]) => `${key}=${value}`)
      .toSorted()
      .join(','),
  );
}

export const containerNames = (spec: PodSpec | undefined): string =>
  (spec?.containers ?? []).map(({ name }) => name).join(',');
export const containerImages = (spec: PodSpec | undefined): string =>
  (spec?.containers ?? []).map(({ image }) => image ?? '').join(',');

/** Joins the first `max` items and appends the number of omitted ones. Returns `none` for an empty list. */
export function firstOf(list: readonly string[], max: number, none: string): string {
  if (list.length === 0) return none;
  const shown = list.slice(0, max).join(',');
  return list.length > max ? `${shown} + ${list.length - max} more...` : shown;
}

const accessModes: Readonly<Record<string, string>> = {
  ReadWriteOnce: 'RWO',
  ReadOnlyMany: 'ROX',
  ReadWriteMany: 'RWX',
  ReadWriteOncePod: 'RWOP',
};

export function formatAccessModes(modes: readonly string[] | undefined): string {
  return Object.entries(accessModes)
    .filter(([mode]) => (modes ?? []).includes(mode))
    .map(([, short]) => short)
    .join(',');
}
