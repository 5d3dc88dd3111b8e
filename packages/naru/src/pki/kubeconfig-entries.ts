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

/** The history is in the context itself, so it survives a rename, and needs no data directory. */
const HISTORY_EXTENSION = 'naru.dev/previous-contexts';
const HISTORY_MAX = 8;

interface Extension {
  readonly name?: unknown;
  readonly extension?: { readonly names?: unknown };
}

function extensionsOf(context: unknown): readonly (Extension | null)[] {
  const extensions = (context as { readonly extensions?: unknown } | undefined)?.extensions;
  return Array.isArray(extensions) ? (extensions as Extension[]) : [];
}

/** The contexts that were current before a merged one, the latest first. */
export function historyOf({ contexts }: Pick<Kubeconfig, 'contexts'>, contextName: string): readonly string[] {
  const context = contexts.find(({ name }) => name === contextName)?.context;
  const names = extensionsOf(context).find((each) => each?.name === HISTORY_EXTENSION)?.extension?.names;
  return Array.isArray(names) ? names.filter((each) => typeof each === 'string') : [];
}

export function withHistory(config: Kubeconfig, contextName: string, history: readonly string[]): Kubeconfig {
  const names = [...new Set(history)].slice(0, HISTORY_MAX);
  const contexts = config.contexts.map((entry) => {
    if (entry.name !== contextName) return entry;
    const extensions = extensionsOf(entry.context).filter((each) => each?.name !== HISTORY_EXTENSION);
    if (names.length > 0) extensions.push({ name: HISTORY_EXTENSION, extension: { names } });
    const isUnchanged = names.length === 0 && historyOf(config, contextName).length === 0;
    return isUnchanged ? entry : { ...entry, context: { ...entry.context, extensions } };
  });
  return { ...config, contexts };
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
  const all = combined(configs);
  const removed = new Set([name, ...contextsOf(all, name)]);
  const current = configs[index]?.['current-context'];
  if (current === undefined || !removed.has(current)) return current;
  const previous = historyOf(all, current).find(
    (each) => !removed.has(each) && all.contexts.some((entry) => entry.name === each),
  );
  const inherited = configs
    .slice(index + 1)
    .map((each) => each['current-context'])
    .find((each) => each && !removed.has(each));
  // An empty value selects a later file's context. Unless the user had that one, the removed name stays, and kubectl refuses to run.
  return previous === inherited ? '' : (previous ?? current);
}
