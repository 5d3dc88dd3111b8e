import { withBindings, type Context } from './context.ts';
import type { Bindings, ClusterReader, Computed } from './model.ts';
import { findObjects } from './objects.ts';

/** Calls the function, which is synchronous, until everything that it asks about the cluster has been read. */
export async function compute<T>(computed: Computed<T>, context: Context): Promise<T> {
  const answers = new Map<string, unknown>();
  for (;;) {
    const unanswered: (() => Promise<unknown>)[] = [];
    const ask = <Answer>(key: string, read: () => Promise<Answer>): Answer | null => {
      if (answers.has(key)) return answers.get(key) as Answer;
      unanswered.push(async () => answers.set(key, await read()));
      return null;
    };
    const client: ClusterReader = {
      find: (address) =>
        ask(JSON.stringify(address), async () => await findObjects(address, { ...context, namespace: '' })),
      version: () => ask('version', async () => await context.client.raw('GET', '/version')),
    };
    try {
      const value = computed({ client, namespace: context.namespace, ...context.bindings });
      if (unanswered.length === 0) return value;
    } catch (error) {
      if (unanswered.length === 0) throw error;
    }
    // The later questions may rest on the missing answer.
    await unanswered[0]?.();
  }
}

export const bind = async (bindings: Computed<Bindings> | undefined, context: Context): Promise<Context> =>
  bindings === undefined ? context : withBindings(context, await compute(bindings, context));
