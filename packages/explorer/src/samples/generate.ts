/** Shows the samples to the operator once, to learn which children they get, and which of those it replaces. */
import { setTimeout as delay } from 'node:timers/promises';
import { apiVersionOf, isStatusError, type Stored } from '@naru/api';
import { listAll, unlessGone } from '@naru/client';
import { messageOf } from '@naru/component/message-of';
import { until } from '@naru/component/poll';
import { section } from '../explore/summary.ts';
import type { Test } from '../steps/model.ts';
import { findObjects, isCustomResource, labelOf, placeOf, type Found } from '../steps/objects.ts';
import type { GenerationContext, SuiteTest } from '../steps/suite.ts';
import { runWrite } from '../steps/writes.ts';
import { isIncidental } from '../worker/faults/fault.ts';
import type { Sample } from './read-samples.ts';
import { creationOf, isOwnedBy, SAMPLES_TEST, samplesTest, type Children } from './samples-test.ts';

const POLL_MS = 200;
/** The quiet time between two deletions, so that the reaction to the first does not replace the second child. */
const PAUSE_MS = 500;

/** The metadata of all objects. A kind that cannot be listed has none. */
async function listEverything({ client, discovery }: GenerationContext): Promise<Found[]> {
  const resources = (await discovery.all()).filter(({ kind }) => !isIncidental(kind));
  const lists = resources.map(async (resource) => {
    const list = await listAll(client, resource, { metadataOnly: true }).catch((error: unknown) => {
      if (!isStatusError(error)) throw error;
    });
    return (list?.items ?? []).map((each) => ({ ...each, apiVersion: apiVersionOf(resource), kind: resource.kind }));
  });
  return (await Promise.all(lists)).flat();
}

/** Waits until no object has changed for `ms`, or the timeout has passed. @returns the objects */
async function untilQuiet(ms: number, context: GenerationContext): Promise<Found[]> {
  const startMs = performance.now();
  for (let [changedMs, known] = [startMs, '']; ; await delay(POLL_MS, undefined, { signal: context.signal })) {
    const nowMs = performance.now();
    const objects = await listEverything(context);
    const versions = objects.map(({ metadata }) => metadata.resourceVersion).join();
    if (versions !== known) [changedMs, known] = [performance.now(), versions];
    if (nowMs >= changedMs + ms || changedMs >= startMs + context.timeoutMs) return objects;
  }
}

/** The namespaces that the samples name. Applying one that exists changes nothing. */
const namespacesOf = (samples: readonly Sample[]): Sample[] =>
  Array.from(Map.groupBy(samples, ({ object }) => object.metadata?.namespace)).flatMap(([name, [first]]) =>
    name && first ? { file: first.file, object: { apiVersion: 'v1', kind: 'Namespace', metadata: { name } } } : [],
  );

/** @returns each sample as it was created @throws Error that names each refused sample */
async function createAll(samples: readonly Sample[], context: GenerationContext): Promise<Map<Sample, Stored>> {
  const created = new Map<Sample, Stored>();
  const refusals: string[] = [];
  for (const sample of samples) {
    const write = { ...creationOf(sample, context.timeoutMs), outputs: (stored: unknown) => ({ stored }) };
    try {
      created.set(sample, (await runWrite(write, { ...context, bindings: {} }))['stored'] as Stored);
    } catch (error) {
      context.signal.throwIfAborted();
      refusals.push(messageOf(error));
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
  const { client, patienceMs, signal } = context;
  const uids = async (): Promise<Set<string>> =>
    new Set((await findObjects(address, context)).flatMap((each) => (isOwnedBy(owner, each) ? each.metadata.uid : [])));
  const before = await uids();
  const { resource, namespace } = await placeOf(child, context);
  await unlessGone(client.delete(resource, child.metadata.name, { namespace }));
  return await until(async () => !(await uids()).isSubsetOf(before), patienceMs, { signal });
}

async function generate(samples: readonly Sample[], context: GenerationContext): Promise<Test> {
  const { patienceMs, timeoutMs } = context;
  const custom = samples.filter(({ object }) => isCustomResource(object));
  // A Namespace is never the subject, since it would take the others with it.
  const subjects = custom.length > 0 ? custom : samples.filter(({ object }) => object.kind !== 'Namespace');
  const others = samples.filter((each) => !subjects.includes(each));
  const support = [...namespacesOf(samples), ...others];
  const before = new Set((await untilQuiet(PAUSE_MS, context)).map(({ metadata }) => metadata.uid));
  const created = await createAll([...support, ...subjects], context);
  const after = await untilQuiet(patienceMs, context);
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
    made.filter((each) => subjects.some((one) => isOwnedBy(one, each))),
    ({ apiVersion, kind }) => `${apiVersion} ${kind}`,
  ).values()) {
    const owner = child && subjects.find((each) => isOwnedBy(each, child));
    if (child === undefined || owner === undefined) continue;
    const { apiVersion, kind, metadata } = child;
    const found = { owner, address: { apiVersion, kind, metadata: { namespace: metadata.namespace ?? '' } } };
    if (await isReplaced(child, found, context)) children.push(found);
    else
      warnings.push(
        `${owner.file}: ${labelOf(child)} was not replaced within ${patienceMs / 1000}s of its deletion, so the test deletes no ${kind}`,
      );
    await untilQuiet(Math.min(PAUSE_MS, patienceMs), context);
  }
  return { name: SAMPLES_TEST, warnings, ...samplesTest({ support, subjects, children, timeoutMs }) };
}

export const testOfSamples = (samples: readonly Sample[]): SuiteTest => ({
  name: SAMPLES_TEST,
  blocks: [],
  warnings: [],
  generate: async (context) => await generate(samples, context),
});
