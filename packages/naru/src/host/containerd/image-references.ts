/** containerd keeps several references to an image: its tags, its ID and, after a pull, its digest. Users see one row per name. Pure. */
import { repositoryOf } from '@naru/api';
import { importedNames, importMarkerOf, isImportMarker } from '@naru/node';
import { builtInImageNames } from '../images/built-in-images.ts';
import type { NodeImage } from '../images/image-store.ts';

export type ImageReference = Omit<NodeImage, 'source'>;

const isId = (name: string): boolean => name.startsWith('sha256:');
export const shortDigest = (digest: string): string => digest.slice(0, 'sha256:'.length + 12);

/** Parses the table of `ctr images list`: REF TYPE DIGEST SIZE PLATFORMS LABELS. */
export function parseReferences(table: string): readonly ImageReference[] {
  return table
    .trim()
    .split('\n')
    .slice(1)
    .map((line) => {
      const [name = '', , digest = '', amount, unit] = line.split(/\s+/u);
      return { name, digest, size: `${amount} ${unit}` };
    });
}

export function imagesOf(references: readonly ImageReference[]): readonly NodeImage[] {
  return [...Map.groupBy(references, ({ digest }) => digest).values()].flatMap((group): NodeImage[] => {
    const named = group.filter(({ name }) => !isId(name) && !isImportMarker(name));
    if (named.length === 0)
      return group
        .filter(({ name }) => isId(name))
        .map((each) => ({ ...each, name: shortDigest(each.name), source: 'untagged' }));
    const imported = importedNames(group.map(({ name }) => name));
    const tagged = named.filter(({ name }) => !name.includes('@')).map(({ name }) => repositoryOf(name));
    return named.flatMap((each): NodeImage[] => {
      if (builtInImageNames.includes(each.name)) return [{ ...each, source: 'built-in' }];
      if (imported.includes(each.name)) return [{ ...each, source: 'loaded' }];
      return each.name.includes('@') && tagged.includes(repositoryOf(each.name)) ? [] : [{ ...each, source: 'pulled' }];
    });
  });
}

/** The references that only the image `name` needs. Its tag comes first, because it would look imported without its digest. */
export function referencesToRemove(references: readonly ImageReference[], name: string): readonly string[] {
  const images = imagesOf(references);
  const digest = images.find((each) => each.name === name)?.digest;
  const others = images.filter((each) => each.digest === digest && each.name !== name).map((each) => each.name);
  const isNeededBy = (other: string, reference: string): boolean =>
    isId(reference) ||
    [other, importMarkerOf(other)].includes(reference) ||
    (reference.includes('@') && repositoryOf(reference) === repositoryOf(other));
  return references
    .filter((each) => each.digest === digest || each.name === importMarkerOf(name))
    .map((each) => each.name)
    .filter((reference) => !others.some((other) => isNeededBy(other, reference)))
    .toSorted((a, b) => Number(b === name) - Number(a === name));
}
