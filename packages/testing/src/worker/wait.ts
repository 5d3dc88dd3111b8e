/** `waitFor` and `waitForDeletion`. Their timeouts use real time. */
import { setImmediate, setTimeout as delay } from 'node:timers/promises';
import { isGone, isNotFound, isStatusError, isTooManyRequests, type Stored } from '@naru/api';
import { messageOf } from '@naru/component/message-of';
import { ClusterError, type ObjectReference, type WaitOptions } from '@naru/testing-core';
import { checkOptions, text, type Callback } from '@naru/testing-core/calls';
import { timeoutMsOf, timeoutRule, type CallContext } from '@naru/testing-core/worker';
import { describeObject, describeTarget } from './describe-object.ts';
import { plainJson, resolveReference, type Target } from './objects.ts';

const RETRY_MS = 100;
/** How long after the timeout the first check may finish, so that a short timeout still looks at the object once. */
const FIRST_CHECK_MS = 5000;
const RETURNED_UNDEFINED = 'The predicate returned undefined. If it only asserts, end it with `return true`.';

/** Whether a later request may succeed: the server or the store is unavailable, or the watch is too old. */
const isTransient = (error: unknown): boolean =>
  isStatusError(error)
    ? error.code >= 500 || isGone(error) || isTooManyRequests(error)
    : !(error instanceof ClusterError);

interface Wait {
  readonly reference: ObjectReference;
  readonly options: WaitOptions;
  /** Formats what is awaited, given the object's description. */
  readonly goal: (subject: string) => string;
  /** Is called with each state of the object in turn; undefined means that it does not exist. */
  readonly isDone: (object: Stored | undefined, target: Target) => boolean | Promise<boolean>;
  /** Why the last check did not pass, unless it simply returned false. */
  readonly checkError?: () => Pick<Error, 'message' | 'cause'> | undefined;
}

/** Yields the current state of an object and then each change, until the server ends the watch. */
async function* statesOf(
  { client }: CallContext,
  { resource, name, namespace }: Target,
  signal: AbortSignal,
): AsyncGenerator<Stored | undefined> {
  const selection = { namespace, fieldSelector: `metadata.name=${name.replaceAll(/[\\,=]/gu, '\\$&')}`, signal };
  try {
    const { items, metadata } = await client.list(resource, selection);
    yield items[0];
    const resourceVersion = metadata.resourceVersion ?? '';
    for await (const { type, object } of client.watch(resource, { ...selection, resourceVersion }))
      yield type === 'DELETED' ? undefined : object;
  } catch (error) {
    // The object's CRD has been deleted.
    if (!isNotFound(error)) throw error;
    yield undefined;
  }
}

/** @returns the state that ended the wait */
export async function waitUntil(context: CallContext, wait: Wait): Promise<Stored | undefined> {
  const { reference, options } = wait;
  checkOptions(options, { namespace: text, timeout: timeoutRule });
  const timeoutMs = timeoutMsOf(options.timeout);
  const over = new AbortController();
  const { signal } = over;
  let target: Target | undefined;
  let last: { readonly object: Stored | undefined } | undefined;
  let requestError: unknown;
  let check = Promise.withResolvers<void>();

  const follow = async (): Promise<{ readonly object: Stored | undefined }> => {
    for (;;) {
      try {
        target ??= await resolveReference(context, reference, options);
        for await (const object of statesOf(context, target, signal)) {
          if (last !== undefined) check = Promise.withResolvers();
          last = { object };
          requestError = undefined;
          if (await wait.isDone(object, target)) return last;
          check.resolve();
        }
      } catch (error) {
        if (signal.aborted || !isTransient(error)) throw error;
        requestError = error;
      }
      await delay(RETRY_MS, undefined, { signal });
    }
  };

  const checked = async (): Promise<void> => {
    // Further states may be queued behind the one that is being checked.
    for (let seen: unknown; seen !== check && !signal.aborted; await setImmediate()) {
      seen = check;
      await check.promise;
    }
  };

  const expire = async (): Promise<undefined> => {
    await delay(timeoutMs, undefined, { signal });
    if (last === undefined) await Promise.race([check.promise, delay(FIRST_CHECK_MS, undefined, { signal })]);
    return undefined;
  };

  // A race, because a predicate may never settle.
  const result = await new Promise<typeof last>((resolve, reject) => {
    follow().then(resolve, reject);
    expire().then(resolve, reject);
    context.scenario?.failed.catch(reject);
    context.backend.whileWaiting?.({ signal, timeoutMs, checked }).catch(reject);
  }).finally(() => {
    over.abort();
    check.resolve();
  });
  if (result !== undefined) return result.object;

  const subject = target === undefined ? JSON.stringify(reference) : describeTarget(target);
  const checkError = wait.checkError?.();
  const lines = [`timed out after ${timeoutMs} ms waiting for ${wait.goal(subject)}`];
  if (context.backend.whileWaiting !== undefined)
    lines.push('Time is frozen, and a wait advances it by at most its timeout.');
  if (checkError !== undefined) lines.push(checkError.message);
  if (requestError !== undefined) lines.push(`The last request failed: ${messageOf(requestError)}`);
  if (target !== undefined && last !== undefined) lines.push(await describeObject(context.client, target, last.object));
  throw new ClusterError(lines.join('\n'), { cause: checkError?.cause });
}

export async function waitFor(
  context: CallContext,
  reference: ObjectReference,
  predicate: Callback<(object: unknown) => Promise<boolean | undefined>>,
  options: WaitOptions,
): Promise<unknown> {
  let checkError: Pick<Error, 'message' | 'cause'> | undefined;
  const isDone = async (object: Stored | undefined): Promise<boolean> => {
    checkError = undefined;
    try {
      const result = object !== undefined && (await context.invoke(predicate, plainJson(object)));
      if (result === undefined) checkError = { message: RETURNED_UNDEFINED };
      return result === true;
    } catch (error) {
      checkError = { message: `The predicate threw: ${messageOf(error)}`, cause: (error as Error).cause };
      return false;
    }
  };
  const goal = (subject: string): string => subject;
  return plainJson(await waitUntil(context, { reference, options, goal, isDone, checkError: () => checkError }));
}

export async function waitForDeletion(
  context: CallContext,
  reference: ObjectReference,
  options: WaitOptions,
): Promise<void> {
  let uid: string | undefined;
  await waitUntil(context, {
    reference,
    options,
    goal: (subject) => `the deletion of ${subject}`,
    isDone: (object, target) => {
      uid ??= target.uid ?? object?.metadata.uid;
      return object === undefined || object.metadata.uid !== uid;
    },
  });
}
