/** Runs the operations that write and delete objects. */
import { isAlreadyExists, isConflict, isNotFound, isStatusError, type KubeObject } from '@naru/api';
import { messageOf } from '@naru/component/message-of';
import { poll } from '@naru/component/poll';
import { section } from '../explore/summary.ts';
import { failIfHollow } from '../hollow-webhooks.ts';
import { isUnreachable } from '../unreachable.ts';
import { compute } from './compute.ts';
import type { Context } from './context.ts';
import { DIFF_LEGEND } from './diff.ts';
import type { Bindings, Delete, TestObject, Write } from './model.ts';
import { findObjects, labelOf, placeOf, type Found } from './objects.ts';
import { verdictOn, type Verdict } from './verdict.ts';

type Request = Pick<Write, 'source' | 'timeoutMs' | 'expect' | 'outputs' | 'retriesAnyFailure'> & {
  readonly verb: Write['verb'] | 'delete';
};

/** Repeats a request while a webhook is down, or another write interferes. @returns its outputs */
async function perform(
  request: Request,
  object: TestObject,
  send: () => Promise<unknown>,
  context: Context,
): Promise<Bindings> {
  const { source, verb, timeoutMs, retriesAnyFailure = false } = request;
  const isTransient = (error: unknown): boolean =>
    isConflict(error) || isUnreachable(error) || (verb !== 'create' && isAlreadyExists(error));
  const attempt = async (): Promise<{ readonly error: unknown; readonly verdict: Verdict }> => {
    const { response, error } = await send().then(
      (value) => ({ response: value, error: undefined }),
      (reason: unknown) => ({ response: undefined, error: reason }),
    );
    if (isUnreachable(error)) await failIfHollow(messageOf(error), context);
    // A test can expect only the API server's errors.
    if (error !== undefined && !isStatusError(error)) return { error, verdict: { ok: false, diff: [] } };
    const result = { object: response ?? object, error: error === undefined ? null : messageOf(error) };
    return { error, verdict: await verdictOn(result, request, context) };
  };
  const { error, verdict } = await poll(
    attempt,
    (each) => !isTransient(each.error) && (each.verdict.ok || !retriesAnyFailure),
    { timeoutMs, signal: context.signal },
  );
  if (verdict.ok) return verdict.outputs;
  if (verdict.diff.length === 0)
    throw new Error(`${source}: failed to ${verb} ${labelOf(object)}: ${messageOf(error)}`);
  const heading = `${source}: the request to ${verb} ${labelOf(object)} did not end as expected ${DIFF_LEGEND}:`;
  const ending = error === undefined ? 'It succeeded.' : `It failed: ${messageOf(error)}`;
  throw new Error(section(heading, [...verdict.diff, ending], Infinity).join('\n'));
}

const failureOf =
  ({ source, verb }: Request, address: TestObject) =>
  (error: unknown): never => {
    throw new Error(`${source}: failed to ${verb} ${labelOf(address)}: ${messageOf(error)}`, { cause: error });
  };

/** @returns its outputs */
export async function runWrite(
  write: Write,
  context: Context,
  onCreate?: (object: TestObject) => void,
): Promise<Bindings> {
  const { client, discovery, signal } = context;
  const { verb, timeoutMs } = write;
  const given = await compute(write.object, context);
  const { apiVersion, kind } = given;
  // The operator may have yet to create the CRD.
  await poll(async () => await discovery.findKind(apiVersion, kind), Boolean, { timeoutMs, signal });
  const { resource, namespace } = await placeOf(given, context).catch(failureOf(write, given));
  const options = { ...write.request, namespace };
  // The write is unconditional, also for an object that was saved from a cluster.
  const bodyAt = (resourceVersion?: string): KubeObject & TestObject =>
    ({ ...given, metadata: { ...given.metadata, namespace, resourceVersion } }) as KubeObject & TestObject;
  const send = async (): Promise<unknown> => {
    const [stored] = given.metadata?.name ? await findObjects(given, context) : [];
    if (stored === undefined) {
      if (verb === 'patch' || verb === 'update') throw new Error('it does not exist');
      const created = await client.create(resource, bodyAt(), options);
      onCreate?.({ apiVersion, kind, metadata: created.metadata });
      return created;
    }
    if (verb === 'create') throw new Error('it already exists');
    return verb === 'update'
      ? await client.update(resource, bodyAt(stored.metadata.resourceVersion), options)
      : await client.patch(resource, stored.metadata.name, 'merge', bodyAt(), options);
  };
  return await perform(write, bodyAt(), send, context);
}

/** @returns the objects whose deletion the API server has accepted */
async function requestDeletion(operation: Delete, address: TestObject, context: Context): Promise<Found[]> {
  const { propagationPolicy } = operation;
  const request = { ...operation, verb: 'delete' } as const;
  const { resource, namespace } = await placeOf(address, context).catch(failureOf(request, address));
  let found: Found[] = [];
  // A read needs the kind's conversion webhook.
  const read = async (): Promise<unknown> => (found = await findObjects(address, context));
  await perform({ ...request, expect: undefined }, address, read, context);
  const deleted: Found[] = [];
  for (const object of found) {
    const send = async (): Promise<void> => {
      const options = { namespace, ...(propagationPolicy && { body: { propagationPolicy } }) };
      await context.client.delete(resource, object.metadata.name, options).catch((error: unknown) => {
        if (!isNotFound(error)) throw error;
      });
      deleted.push(object);
    };
    await perform(request, object, send, context);
  }
  return deleted;
}

/** An object that its operator has created again counts as deleted. */
async function whyNotDeleted(object: Found, context: Context): Promise<string[]> {
  try {
    // Its CRD may have been deleted too.
    if ((await context.discovery.findKind(object.apiVersion, object.kind)) === undefined) return [];
    const [stored] = await findObjects(object, context);
    if (stored === undefined || stored.metadata.uid !== object.metadata.uid) return [];
    const { finalizers = [] } = stored.metadata;
    return [
      `${labelOf(object)} still exists${finalizers.length > 0 ? `, with the finalizers ${finalizers.join(', ')}` : ''}`,
    ];
  } catch (error) {
    return [`${labelOf(object)}: ${messageOf(error)}`];
  }
}

export async function runDelete(operation: Delete, context: Context): Promise<void> {
  const { source, timeoutMs } = operation;
  const deleted: Found[][] = [];
  for (const address of await compute(operation.objects, context))
    deleted.push(await requestDeletion(operation, address, context));
  const problems = await poll(
    async () => (await Promise.all(deleted.flat().map(async (each) => await whyNotDeleted(each, context)))).flat(),
    ({ length }) => length === 0,
    { timeoutMs, signal: context.signal },
  );
  if (problems.length === 0) return;
  const lines = problems.map((each) => `${source}: ${each}`);
  throw new Error(section(`the deletions did not finish within ${timeoutMs / 1000}s:`, lines, Infinity).join('\n'));
}
