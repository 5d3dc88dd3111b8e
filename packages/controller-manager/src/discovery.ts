import { parseApiVersion, type Resource, type Verb } from '@naru/api';
import type { Client } from '@naru/client';
import { messageOf } from '@naru/component';

interface ApiResource {
  readonly name: string;
  readonly singularName?: string;
  readonly namespaced: boolean;
  readonly kind: string;
  readonly verbs: readonly string[];
}

interface ApiResourceList {
  readonly groupVersion: string;
  readonly resources: readonly ApiResource[];
}

interface ApiGroupList {
  readonly groups: readonly {
    readonly name: string;
    readonly versions: readonly { readonly groupVersion: string; readonly version: string }[];
    readonly preferredVersion?: { readonly groupVersion: string };
  }[];
}

interface Discovered {
  /** The served resources, without subresources. Each is in its group's preferred version, or else in the first that has it. */
  readonly resources: readonly Resource[];
  /** One message per group version whose discovery failed. Its resources are missing from `resources`. */
  readonly failures: readonly string[];
  readonly failedGroups: ReadonlySet<string>;
}

/** Discovers the API server's resources. @throws Error if the list of groups cannot be fetched. */
export async function discover(client: Client, options: { readonly signal: AbortSignal }): Promise<Discovered> {
  const groups = (await client.raw('GET', '/apis', options)) as ApiGroupList;
  const versions = groups.groups.flatMap((group) => [
    ...(group.preferredVersion === undefined ? [] : [group.preferredVersion.groupVersion]),
    ...group.versions.map(({ groupVersion }) => groupVersion),
  ]);
  const failedGroups = new Set<string>();
  const failures: string[] = [];
  const lists = await Promise.all(
    [...new Set(['v1', ...versions])].map(async (groupVersion) => {
      const path = groupVersion.includes('/') ? `/apis/${groupVersion}` : `/api/${groupVersion}`;
      try {
        return (await client.raw('GET', path, options)) as ApiResourceList;
      } catch (error) {
        failures.push(`${groupVersion}: ${messageOf(error)}`);
        failedGroups.add(parseApiVersion(groupVersion).group);
        return undefined;
      }
    }),
  );
  const resources = lists
    .filter((list) => list !== undefined)
    .flatMap(({ groupVersion, resources }) =>
      resources.filter(({ name }) => !name.includes('/')).map((resource) => resourceOf(groupVersion, resource)),
    );
  const byName = Map.groupBy(resources, ({ group, resource }) => `${group}/${resource}`);
  return { resources: [...byName.values()].flatMap((all) => all.slice(0, 1)), failures, failedGroups };
}

function resourceOf(groupVersion: string, { name, singularName, namespaced, kind, verbs }: ApiResource): Resource {
  return {
    ...parseApiVersion(groupVersion),
    resource: name,
    singular: singularName ?? kind.toLowerCase(),
    kind,
    namespaced,
    shortNames: [],
    categories: [],
    verbs: verbs as readonly Verb[],
    subresources: [],
    model: '',
    stored: true,
  };
}
