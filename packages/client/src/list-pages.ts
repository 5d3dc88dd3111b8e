import { isGone, type KubeList, type KubeObject, type Resource, type Stored } from '@naru/api';
import type { Client, ListOptions } from './client.ts';

/** Objects per page; the same as upstream's default. */
export const PAGE_SIZE = 500;

/**
 * Lists a resource in pages. If the continue token expires, it falls back to an unpaginated list and yields that as one page with
 * `restarted` set. The caller must then discard the earlier pages.
 */
export async function* listPages<T extends KubeObject>(
  client: Client,
  resource: Resource<T>,
  options: Omit<ListOptions, 'limit' | 'continue'> & { readonly pageSize?: number } = {},
): AsyncGenerator<{ readonly page: KubeList<Stored<T>>; readonly restarted: boolean }> {
  const { pageSize: limit = PAGE_SIZE, resourceVersion, ...selection } = options;
  let page = await client.list(resource, {
    ...selection,
    limit,
    ...(resourceVersion === undefined ? {} : { resourceVersion }),
  });
  for (;;) {
    yield { page, restarted: false };
    const token = page.metadata.continue;
    if (token === undefined || token === '') return;
    try {
      // Omit resourceVersion: the continue token already carries one, and sending both is an error.
      page = await client.list(resource, { ...selection, limit, continue: token });
    } catch (error) {
      if (!isGone(error)) throw error;
      yield { page: await client.list(resource, selection), restarted: true };
      return;
    }
  }
}

/** Collects all pages of a list in memory, and returns the items with the list's resourceVersion. */
export async function listAll<T extends KubeObject>(
  client: Client,
  resource: Resource<T>,
  options: Omit<ListOptions, 'limit' | 'continue'> & { readonly pageSize?: number } = {},
): Promise<{ readonly items: Stored<T>[]; readonly resourceVersion: string }> {
  let items: Stored<T>[] = [];
  let resourceVersion = '';
  for await (const { page, restarted } of listPages(client, resource, options)) {
    items = restarted || items.length === 0 ? page.items : items.concat(page.items);
    resourceVersion = page.metadata.resourceVersion ?? '';
  }
  return { items, resourceVersion };
}
