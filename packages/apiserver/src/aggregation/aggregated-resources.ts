import type { Unvalidated } from '@naru/api';
import type { GroupVersion } from './api-services.ts';

export type LegacyResource = Unvalidated<'V1APIResource'> & { readonly name: string; readonly kind: string };

/** Clients list the subresources of a resource with this kind, but not the resource itself. */
const NO_KIND = { group: '', version: '', kind: '' } as const;

/**
 * Converts an APIResourceList to aggregated discovery format, which nests subresources under their resource. Those without a
 * resource, such as the `pods/METRIC` of a custom metrics adapter, get a placeholder.
 */
export function aggregatedResources(list: readonly LegacyResource[], { group, version }: GroupVersion): object[] {
  const kindOf = (each: LegacyResource): object => ({
    group: each.group ?? group,
    version: each.version ?? version,
    kind: each.kind,
  });
  const parentsFirst = list.toSorted((a, b) => Number(a.name.includes('/')) - Number(b.name.includes('/')));
  return Array.from(
    Map.groupBy(parentsFirst, ({ name }) => name.split('/')[0] ?? ''),
    ([resource, entries]) => {
      const parent = entries.find(({ name }) => name === resource);
      const subresources = entries
        .filter(({ name }) => name !== resource)
        .map((each) => ({
          subresource: each.name.slice(resource.length + 1),
          responseKind: kindOf(each),
          verbs: each.verbs ?? [],
        }));
      const { singularName = '', verbs, shortNames = [], categories = [] } = parent ?? {};
      return {
        resource,
        responseKind: parent === undefined ? NO_KIND : kindOf(parent),
        scope: entries[0]?.namespaced === true ? 'Namespaced' : 'Cluster',
        singularResource: singularName,
        verbs: verbs ?? [],
        ...(shortNames.length === 0 ? {} : { shortNames }),
        ...(categories.length === 0 ? {} : { categories }),
        ...(subresources.length === 0 ? {} : { subresources }),
      };
    },
  );
}
