/** Shows the samples to the operator once, to learn which children they get, which of those it replaces, and how they can change. */
import type { Stored } from '@naru/api';
import { unlessGone } from '@naru/client';
import { messageOf } from '@naru/component/message-of';
import { poll, until } from '@naru/component/poll';
import { formatSeconds } from '../explore/patience.ts';
import { section } from '../explore/summary.ts';
import { HollowWebhookError } from '../hollow-webhooks.ts';
import type { Test, Write } from '../steps/model.ts';
import { findObjects, isCustomResource, labelOf, placeOf, type Found } from '../steps/objects.ts';
import type { GenerationContext, SuiteTest } from '../steps/suite.ts';
import { runWrite } from '../steps/writes.ts';
import type { Change } from './changes.ts';
import { chooseChanges } from './choose-changes.ts';
import { PAUSE_MS, untilQuiet } from './quiet.ts';
import type { Sample } from './read-samples.ts';
import { creationOf, isOwnedBy, SAMPLES_TEST, samplesTest, type Children } from './samples-test.ts';

/** Deleting one of these would delete the objects in it, which may be samples. */
const containerKinds: ReadonlySet<string> = new Set(['CustomResourceDefinition', 'Namespace']);

/** The namespaces that the samples name. Applying one that exists changes nothing. */
const namespacesOf = (samples: readonly Sample[]): Sample[] =>
  Array.from(Map.groupBy(samples, ({ object }) => object.metadata?.namespace)).flatMap(([name, [first]]) =>
    name && first ? { file: first.file, object: { apiVersion: 'v1', kind: 'Namespace', metadata: { name } } } : [],
  );

/**
 * The operator may create the CRD of one sample for another, so those whose kind exists come first.
 * @returns each sample as it was created, in that order
 * @throws Error that names each refused sample
 */
async function createAll(samples: readonly Sample[], context: GenerationContext): Promise<Map<Sample, Stored>> {
  const { discovery, patience, signal } = context;
  const created = new Map<Sample, Stored>();
  const refusals: string[] = [];
  const create = async (sample: Sample, more: Partial<Write>): Promise<void> => {
    const write = { ...creationOf(sample, context.timeoutMs), ...more, outputs: (stored: unknown) => ({ stored }) };
    try {
      created.set(sample, (await runWrite(write, { ...context, bindings: {} }))['stored'] as Stored);
    } catch (error) {
      signal.throwIfAborted();
      if (error instanceof HollowWebhookError) throw error;
      refusals.push(messageOf(error));
    }
  };
  const waiting = new Set(samples);
  const withKind = async (): Promise<Sample[]> => {
    const kinds = await Promise.all(
      Array.from(waiting, async ({ object }) => await discovery.findKind(object.apiVersion, object.kind)),
    );
    return [...waiting].filter((_, i) => kinds[i] !== undefined);
  };
  for (let isFirst = true; waiting.size > 0; isFirst = false) {
    const timeoutMs = isFirst || refusals.length > 0 ? 0 : patience.longMs;
    const next = await poll(withKind, ({ length }) => length > 0, { timeoutMs, signal });
    // A webhook may learn of a new kind later than the API server.
    const more =
      next.length === 0 ? { timeoutMs: 0 } : isFirst ? {} : { retriesAnyFailure: true, timeoutMs: patience.ms };
    for (const sample of next.length > 0 ? next : [...waiting]) {
      waiting.delete(sample);
      await create(sample, more);
    }
  }
  if (refusals.length === 0) return created;
  const advice = 'Correct them, or name only the other files.';
  throw new Error([...section('these samples were refused:', refusals, Infinity), advice].join('\n'));
}

/** Such as the ReplicaSet and pods of a sample that is a Deployment, or a new namespace's ServiceAccount, which has no managed field. */
const isClusterOwn = ({ metadata: { managedFields = [] } }: Found): boolean =>
  managedFields.every(({ manager }) => manager === 'kube-controller-manager' || manager === 'kubelet');

async function isReplaced(child: Found, { owner, address }: Children, context: GenerationContext): Promise<boolean> {
  const { client, patience, signal } = context;
  const uids = async (): Promise<Set<string>> =>
    new Set((await findObjects(address, context)).flatMap((each) => (isOwnedBy(owner, each) ? each.metadata.uid : [])));
  const before = await uids();
  const { resource, namespace } = await placeOf(child, context);
  await unlessGone(client.delete(resource, child.metadata.name, { namespace }));
  return await until(async () => !(await uids()).isSubsetOf(before), patience.ms, { signal });
}

async function generate(samples: readonly Sample[], context: GenerationContext): Promise<Test> {
  const { patience, timeoutMs, changesMax } = context;
  const custom = samples.filter(({ object }) => isCustomResource(object));
  // A Namespace is never the subject, since it would take the others with it.
  const subjects = custom.length > 0 ? custom : samples.filter(({ object }) => object.kind !== 'Namespace');
  const others = samples.filter((each) => !subjects.includes(each));
  const support = [...namespacesOf(samples), ...others];
  const before = new Set((await untilQuiet(PAUSE_MS, context)).map(({ metadata }) => metadata.uid));
  const created = await createAll([...support, ...subjects], context);
  const after = await untilQuiet(patience.longMs, context);
  const own = new Set(Array.from(created.values(), ({ metadata }) => metadata.uid));
  const made = after.filter(
    (each) => !before.has(each.metadata.uid) && !own.has(each.metadata.uid) && !isClusterOwn(each),
  );

  const isIgnored = (sample: Sample): boolean => {
    const { uid, resourceVersion } = created.get(sample)?.metadata ?? {};
    const isUnchanged = after.some(
      ({ metadata }) => metadata.uid === uid && metadata.resourceVersion === resourceVersion,
    );
    return isUnchanged && !made.some((each) => isOwnedBy(sample, each));
  };
  const warnings = subjects
    .filter(isIgnored)
    .map(
      ({ file, object }) =>
        `${file}: the operator neither changed ${labelOf(object)} nor created an object that it owns`,
    );
  if (warnings.length === subjects.length && made.length === 0)
    throw new Error(
      [
        ...section('the operator ignored every sample:', warnings, Infinity),
        'If it watches one namespace, name that with --namespace. If it is slow, raise --patience.',
      ].join('\n'),
    );

  const children: Children[] = [];
  for (const [child] of Map.groupBy(
    made.filter((each) => !containerKinds.has(each.kind) && subjects.some((one) => isOwnedBy(one, each))),
    ({ apiVersion, kind }) => `${apiVersion} ${kind}`,
  ).values()) {
    const owner = child && subjects.find((each) => isOwnedBy(each, child));
    if (child === undefined || owner === undefined) continue;
    const { apiVersion, kind, metadata } = child;
    const found = { owner, address: { apiVersion, kind, metadata: { namespace: metadata.namespace ?? '' } } };
    if (await isReplaced(child, found, context)) children.push(found);
    else
      warnings.push(
        `${owner.file}: ${labelOf(child)} was not replaced within ${formatSeconds(patience.ms)} of its deletion, so the test deletes no ${kind}`,
      );
    await untilQuiet(Math.min(PAUSE_MS, patience.ms), context);
  }
  const changes = new Map<Sample, readonly Change[]>();
  const usualErrors = new Set<string>();
  for (const each of changesMax > 0 ? custom : []) changes.set(each, await chooseChanges(each, usualErrors, context));
  const ordered = [...created.keys()].filter((each) => subjects.includes(each));
  return { name: SAMPLES_TEST, warnings, ...samplesTest({ support, subjects: ordered, changes, children, timeoutMs }) };
}

export const testOfSamples = (samples: readonly Sample[]): SuiteTest => ({
  name: SAMPLES_TEST,
  blocks: [],
  warnings: [],
  generate: async (context) => await generate(samples, context),
});
