import type { Container, PodSpec } from '../object.ts';

/** The init, regular and ephemeral containers of the spec at `path`, each with its field path. */
export function containersWithPaths(spec: PodSpec, path: string): (readonly [string, Container])[] {
  return (['initContainers', 'containers', 'ephemeralContainers'] as const).flatMap((list) =>
    (spec[list] ?? []).map((container, i) => [`${path}.${list}[${i}]`, container] as const),
  );
}
