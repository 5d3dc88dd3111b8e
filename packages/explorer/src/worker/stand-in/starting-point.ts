import { secrets } from '@naru/api';
import { unlessGone } from '@naru/client';
import { until } from '@naru/component/poll';
import type { EmbeddedCluster, EmbeddedSnapshot } from '@naru/embedded';
import { Operator, type OperatorOptions } from '../faults/operator.ts';

/** An operator that is Ready and has been silent for this long has written its certificate, if it has one. */
const SILENCE_MS = 500;
const WRITING_MS_MAX = 3000;

/** The objects that can hold a CA bundle. */
const trustingKeys = /^\/registry\/(?:\w+webhookconfigurations|apiextensions\.k8s\.io|apiregistration\.k8s\.io)\//u;

/**
 * The snapshot from which each run starts. An operator that mounts an empty Secret probably writes its certificate
 * there, which is slow and differs each time. It is therefore started once, and the runs keep its Secrets and CA bundles.
 */
export async function startingPoint(cluster: EmbeddedCluster, options: OperatorOptions): Promise<EmbeddedSnapshot> {
  const { context, programs } = options;
  const standIns = programs.flatMap(({ standIn }) => standIn ?? []);
  const countEmpty = async (): Promise<number> => {
    const all = await Promise.all(
      standIns.flatMap(({ namespace, mountedSecrets }) =>
        mountedSecrets.map(async (name) => await unlessGone(context.client.get(secrets, name, { namespace }))),
      ),
    );
    return all.filter((each) => Object.values(each?.data ?? {}).join('') === '').length;
  };
  for (const each of standIns) await each.markStopped();
  const before = await cluster.snapshot();
  const empty = await countEmpty();
  if (empty === 0) return before;
  {
    await using operator = new Operator(options);
    const { injector } = operator;
    operator.restart();
    await operator.ready();
    await until(
      async () => performance.now() > injector.activeMs + SILENCE_MS && (await countEmpty()) < empty,
      WRITING_MS_MAX,
    );
  }
  if ((await countEmpty()) === empty) return await cluster.restore(before).then(() => before);
  const isKept = ({ key }: { readonly key: string }): boolean =>
    standIns.some(({ namespace }) => key.startsWith(`/registry/secrets/${namespace}/`)) || trustingKeys.test(key);
  const { entries } = await cluster.snapshot();
  await cluster.restore({
    ...before,
    entries: [...before.entries.filter((each) => !isKept(each)), ...entries.filter(isKept)],
  });
  return await cluster.snapshot();
}
