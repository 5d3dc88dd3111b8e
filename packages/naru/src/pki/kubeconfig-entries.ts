/** Adds and removes the entries of a kubeconfig. Pure. */
import type { Kubeconfig } from '@naru/component';

function upsert<T extends { readonly name: string }>(
  list: readonly T[],
  added: readonly T[],
  update: (old: T, now: T) => T,
): readonly T[] {
  const updated = list.map((old) => {
    const now = added.find(({ name }) => name === old.name);
    return now === undefined ? old : update(old, now);
  });
  return [...updated, ...added.filter(({ name }) => !list.some((old) => old.name === name))];
}

/** Existing entries get the new address and credentials, and keep the user's other settings, such as a namespace or a proxy. */
export function withEntries(config: Kubeconfig, { clusters, users = [], contexts }: Kubeconfig): Kubeconfig {
  return {
    ...config,
    clusters: upsert(config.clusters, clusters, (old, now) => ({
      ...old,
      cluster: { ...old.cluster, ...now.cluster },
    })),
    users: upsert(config.users ?? [], users, (old, now) => ({ ...old, user: { ...old.user, ...now.user } })),
    contexts: upsert(config.contexts, contexts, (old) => old),
  };
}

/** The contexts that pair the cluster and the user of this name. The user may have renamed the one that was merged. */
export const contextsOf = ({ contexts }: Pick<Kubeconfig, 'contexts'>, name: string): readonly string[] =>
  contexts.filter(({ context }) => context?.cluster === name && context.user === name).map((each) => each.name);

export function withoutEntries(config: Kubeconfig, name: string): Kubeconfig {
  const removed = [name, ...contextsOf(config, name)];
  return {
    ...config,
    clusters: config.clusters.filter((each) => each.name !== name),
    users: config.users?.filter((each) => each.name !== name) ?? [],
    contexts: config.contexts.filter((each) => !removed.includes(each.name)),
  };
}

/** The contexts of a KUBECONFIG list. The first file that sets a current context decides. */
export const combined = (
  configs: readonly Kubeconfig[],
): Pick<Required<Kubeconfig>, 'contexts' | 'current-context'> => ({
  contexts: configs.flatMap(({ contexts }) => contexts),
  'current-context': configs.map((each) => each['current-context']).find(Boolean) ?? '',
});

/** The current-context of file `index` of a KUBECONFIG list, once the entries of `name` are removed. */
export function contextAfterRemoval(configs: readonly Kubeconfig[], index: number, name: string): string | undefined {
  const removed = new Set([name, ...contextsOf(combined(configs), name)]);
  const [current, ...later] = configs.slice(index).map((each) => each['current-context']);
  if (current === undefined || !removed.has(current)) return current;
  // An empty value would select a later file's context. With the removed name, kubectl refuses to run.
  return later.some((each) => each && !removed.has(each)) ? current : '';
}
