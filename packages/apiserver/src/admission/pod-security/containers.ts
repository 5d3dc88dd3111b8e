import { allContainers, type Container, type Pod } from '@naru/api';

export type PodSpec = NonNullable<Pod['spec']>;
export type SecurityContext = NonNullable<Container['securityContext']>;

/** A failed check: a short reason, and details that name the offending containers or fields. */
export interface Violation {
  readonly reason: string;
  readonly detail: string;
}

/** Whether the pod runs in a user namespace and the policy version (1.35 or later) relaxes checks for such pods. */
export const isInUserNamespace = (spec: PodSpec, minor: number): boolean => spec.hostUsers === false && minor >= 35;

export const quoted = (names: readonly string[]): string => names.map((name) => JSON.stringify(name)).join(', ');

/** Formats names for a message: `container "a"` or `containers "a", "b"`. */
export function named(kind: string, names: readonly string[]): string {
  return `${kind}${names.length === 1 ? '' : 's'} ${quoted(names)}`;
}

export const namesOf = (spec: PodSpec, holds: (context: SecurityContext, container: Container) => boolean): string[] =>
  allContainers(spec)
    .filter((container) => holds(container.securityContext ?? {}, container))
    .map(({ name }) => name);
