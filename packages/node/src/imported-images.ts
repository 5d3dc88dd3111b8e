/**
 * Tells imported images from pulled ones by their names, since CRI shows nothing else. A pull also stores the name
 * `REPOSITORY@DIGEST`, and an import does not. If a node has such a name all the same, `naru load` adds a marker tag.
 */
import { hash } from 'node:crypto';
import { fullImageName, repositoryOf } from '@naru/api/image-reference';

const MARKERS = 'naru.dev/loaded';

export const importMarkerOf = (name: string): string =>
  `${MARKERS}:${name.split('@sha256:')[1] ?? hash('sha256', fullImageName(name))}`;

export const isImportMarker = (name: string): boolean => repositoryOf(name) === MARKERS;

/**
 * Those of one image's names that it was imported under.
 * @param pulledFrom repositories that count as pulled even without a digest
 */
export function importedNames(names: readonly string[], pulledFrom: readonly string[] = []): readonly string[] {
  const pulled = new Set([...pulledFrom, ...names.filter((name) => name.includes('@')).map(repositoryOf)]);
  const markers = new Set(pulled.has(MARKERS) ? [] : names.filter(isImportMarker));
  return names.filter(
    (name) => !isImportMarker(name) && (!pulled.has(repositoryOf(name)) || markers.has(importMarkerOf(name))),
  );
}

/** The image that is built into every node: a small HTTP server that answers with its tag. The process runtime runs no other. */
export const HELLO_IMAGE = 'naru.dev/hello';
