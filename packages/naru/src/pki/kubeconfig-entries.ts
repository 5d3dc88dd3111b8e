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
export const contextsOf = ({ contexts }: Kubeconfig, name: string): readonly string[] =>
  contexts.filter(({ context }) => context?.cluster === name && context.user === name).map((each) => each.name);

/** No other context becomes current, since the user's next command would then reach a cluster that it was not meant for. */
export function withoutEntries(config: Kubeconfig, name: string): Kubeconfig {
  const removed = [name, ...contextsOf(config, name)];
  return {
    ...config,
    clusters: config.clusters.filter((each) => each.name !== name),
    users: config.users?.filter((each) => each.name !== name) ?? [],
    contexts: config.contexts.filter((each) => !removed.includes(each.name)),
    ...(removed.includes(config['current-context'] ?? '') && { 'current-context': '' }),
  };
}
