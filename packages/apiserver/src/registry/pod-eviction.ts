/** The pods/eviction subresource deletes a pod if its PodDisruptionBudget allows it (k8s.io/kubernetes/pkg/registry/core/pod). */
import { namespaceOf, StatusError, type Stored } from '@naru/api';
import {
  cloneJson,
  fieldInvalid,
  findCondition,
  formatTime,
  isConditionTrue,
  isConflict,
  isTerminalPhase,
  labelSelectorFrom,
  newForbidden,
  newInvalid,
  newModifiedConflict,
  newNotFound,
  newStatusError,
  podDisruptionBudgets,
  setCondition,
  type ConditionLike,
  type DeleteOptions,
  type Pod,
  type PodDisruptionBudget,
} from '@naru/api';
import { checkDeletion, deleteObject } from './deletion.ts';
import type { GenericRegistry } from './generic-registry.ts';
import { ownFieldManager, type RequestContext } from '../request/request-context.ts';
import { readObject } from '../storage/object-codec.ts';
import { trackFields } from './track-fields.ts';
import { isUnsafeDelete, UNSAFE_DELETE_OPTION } from './unsafe-deletion.ts';

/** Maximum number of evictions awaiting confirmation by the disruption controller. Further evictions are rejected. */
const DISRUPTED_PODS_MAX = 2000;
const RETRY_SECONDS = 10;
/** Maximum attempts to evict a pending pod that keeps changing. */
const PENDING_TRIES_MAX = 20;

interface PodEvictionOptions {
  readonly pods: GenericRegistry;
  readonly budgets: GenericRegistry;
}

/** @throws StatusError TooManyRequests if the budget does not allow the eviction, or any error of the deletion. */
export async function evictPod(
  { pods, budgets }: PodEvictionOptions,
  name: string,
  options: DeleteOptions,
  context: RequestContext,
): Promise<void> {
  if (isUnsafeDelete(options)) {
    const detail = 'can not be set for pod eviction, try after removing the option';
    const error = fieldInvalid(`deleteOptions.${UNSAFE_DELETE_OPTION}`, true, detail);
    throw newInvalid({ group: 'policy', kind: 'Eviction' }, name, [error]);
  }
  const { namespace } = context;
  const { preconditions } = options;
  const evict = async (deletion: DeleteOptions): Promise<void> => {
    const marked = context.dryRun ? deletion : await markDisrupted(pods, name, deletion, context);
    await deleteObject(pods, name, marked, { ...context, isAdmitted: true });
  };
  /** Evicts a pod that needs no budget in its current state. Resolves with false if it has changed meanwhile. */
  const evictUnchanged = async ({ metadata: { uid, resourceVersion = '' } }: Pod): Promise<boolean> => {
    try {
      await evict({ ...options, preconditions: { resourceVersion, ...preconditions } });
      return true;
    } catch (error) {
      const isForAnother = preconditions?.uid !== undefined && preconditions.uid !== uid;
      if (!isConflict(error) || isForAnother || preconditions?.resourceVersion !== undefined) throw error;
      return false;
    }
  };
  let pod = pods.cache.parsed(pods.get(namespace, name)) as Pod;
  for (let tries = 1; pod.status?.phase === 'Pending' && pod.metadata.deletionTimestamp === undefined; tries++) {
    if (await evictUnchanged(pod)) return;
    if (tries === PENDING_TRIES_MAX) throw newModifiedConflict(pods.resource, name);
    pod = await readPod(pods, namespace, name);
  }
  const budget = canIgnoreBudgets(pod) ? undefined : budgetOf(pod, budgets);
  if (budget !== undefined && isEvictableUnhealthy(pod, budget)) {
    if (await evictUnchanged(pod)) return;
    throw newBudgetNotReady(budget.metadata.name);
  }
  if (budget !== undefined) await decrementBudget(budgets, budget.metadata.name, name, context);
  await evict(options);
}

/** Reads from the store, which is ahead of the cache after a conflict. */
async function readPod(pods: GenericRegistry, namespace: string, name: string): Promise<Pod> {
  const key = pods.keyOf(namespace, name);
  const stored = await pods.store.get(key);
  if (stored === undefined) throw newNotFound(pods.resource, name);
  return readObject(key, stored);
}

/** Whether the pod can be evicted regardless of budgets, because it is finished or already terminating. */
function canIgnoreBudgets({ metadata, status }: Pod): boolean {
  return isTerminalPhase(status?.phase) || metadata.deletionTimestamp !== undefined;
}

function budgetOf(pod: Pod, budgets: GenericRegistry): Stored<PodDisruptionBudget> | undefined {
  const { labels = {} } = pod.metadata;
  const namespace = namespaceOf(pod);
  const found: Stored<PodDisruptionBudget>[] = [];
  for (const object of budgets.cache.page({ namespace, limit: 0, matches: undefined }).objects) {
    const budget = budgets.cache.parsed(object) as Stored<PodDisruptionBudget>;
    const selector = budget.spec?.selector;
    if (selector !== undefined && labelSelectorFrom(selector).matches(labels)) found.push(budget);
  }
  if (found.length > 1)
    throw new StatusError({
      kind: 'Status',
      apiVersion: 'v1',
      metadata: {},
      status: 'Failure',
      message: 'This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.',
      code: 500,
    });
  return found[0];
}

/** Whether the pod is unready and the budget's `unhealthyPodEvictionPolicy` allows evicting it without using a disruption. */
function isEvictableUnhealthy({ status }: Pod, { spec, status: counts }: Stored<PodDisruptionBudget>): boolean {
  if (isConditionTrue(status?.conditions, 'Ready')) return false;
  if (spec?.unhealthyPodEvictionPolicy === 'AlwaysAllow') return true;
  const { currentHealthy = 0, desiredHealthy = 0 } = counts ?? {};
  return currentHealthy >= desiredHealthy && desiredHealthy > 0;
}

/** Atomically decrements `disruptionsAllowed`, so that concurrent evictions cannot both use the last disruption. */
async function decrementBudget(
  budgets: GenericRegistry,
  budgetName: string,
  podName: string,
  context: RequestContext,
): Promise<void> {
  await budgets.guaranteedUpdate(context.namespace, budgetName, context, async (old) => {
    const object = cloneJson(old);
    const budget = object as Stored<PodDisruptionBudget>;
    const status = checkBudget(budget);
    const now = formatTime(context.nowMs);
    status.disruptionsAllowed = (status.disruptionsAllowed ?? 0) - 1;
    if (status.disruptionsAllowed === 0) {
      const { generation } = budget.metadata;
      const condition = {
        type: 'DisruptionAllowed',
        status: 'False',
        reason: 'InsufficientPods',
        message: '',
        ...(generation === undefined ? {} : { observedGeneration: generation }),
      };
      status.conditions = [...setCondition(status.conditions as ConditionLike[] | undefined, condition, now)] as never;
    }
    status.disruptedPods = { ...status.disruptedPods, [podName]: now };
    const { versions } = budgets;
    const write = { ...context, fieldManager: ownFieldManager('status') };
    await trackFields(object, { old, versions, resetFields: ['spec'] }, write);
    return { object };
  });
}

type BudgetStatus = NonNullable<PodDisruptionBudget['status']>;

/** Returns the budget's status if it allows one more disruption. @throws StatusError TooManyRequests or Forbidden. */
function checkBudget({ metadata, status }: Stored<PodDisruptionBudget>): BudgetStatus {
  const { name, generation = 0 } = metadata;
  if (status === undefined || (status.observedGeneration ?? 0) < generation) throw newBudgetNotReady(name);
  const { disruptionsAllowed = 0, disruptedPods = {} } = status;
  if (disruptionsAllowed < 0) throw newBrokenBudget(name, 'pdb disruptions allowed is negative');
  if (Object.keys(disruptedPods).length > DISRUPTED_PODS_MAX)
    throw newBrokenBudget(name, 'DisruptedPods map too big - too many evictions not confirmed by PDB controller');
  if (disruptionsAllowed === 0)
    throw newBudgetRefusal(`The disruption budget ${name} ${whyExhausted(status)}`, undefined);
  return status;
}

function whyExhausted({ conditions, desiredHealthy = 0, currentHealthy = 0 }: BudgetStatus): string {
  const refuses = 'does not allow evicting pods currently';
  const { status, reason, message = '' } = findCondition(conditions, 'DisruptionAllowed') ?? {};
  const isExplained = status === 'False' && message !== '';
  // After a failed sync, the counts are stale.
  if (isExplained && reason === 'SyncFailed') return `${refuses} because it failed sync: ${message}`;
  if (currentHealthy <= desiredHealthy)
    return `needs ${desiredHealthy} healthy pods and has ${currentHealthy} currently`;
  return isExplained ? `${refuses} (${reason}): ${message}` : refuses;
}

/** The cause lets a client tell this error from a lack of permission. */
function newBrokenBudget(name: string, why: string): StatusError {
  const { status } = newForbidden(podDisruptionBudgets, name, why);
  const message = `The disruption budget ${name} does not allow evicting pods currently: ${why}`;
  return new StatusError({
    ...status,
    details: { ...status.details, causes: [{ reason: 'DisruptionBudget', message }] },
  });
}

function newBudgetNotReady(name: string): StatusError {
  return newBudgetRefusal(`The disruption budget ${name} is still being processed by the server.`, RETRY_SECONDS);
}

function newBudgetRefusal(message: string, retryAfterSeconds: number | undefined): StatusError {
  return newStatusError('TooManyRequests', "Cannot evict pod as it would violate the pod's disruption budget.", {
    causes: [{ reason: 'DisruptionBudget', message }],
    ...(retryAfterSeconds === undefined ? {} : { retryAfterSeconds }),
  });
}

/** Adds the DisruptionTarget condition to the pod. Returns the options with any resourceVersion precondition updated to match. */
async function markDisrupted(
  pods: GenericRegistry,
  name: string,
  options: DeleteOptions,
  context: RequestContext,
): Promise<DeleteOptions> {
  const condition = {
    type: 'DisruptionTarget',
    status: 'True',
    reason: 'EvictionByEvictionAPI',
    message: 'Eviction API: evicting',
  };
  const { preconditions } = options;
  const { object } = await pods.guaranteedUpdate(context.namespace, name, context, (old) => {
    const marked = cloneJson(old);
    checkDeletion(pods.resource, old, options);
    const pod = marked as Pod;
    const conditions = setCondition(pod.status?.conditions, condition, formatTime(context.nowMs));
    pod.status = { ...pod.status, conditions: [...conditions] as never };
    return Promise.resolve({ object: marked });
  });
  const { resourceVersion } = object.metadata;
  if (preconditions?.resourceVersion === undefined || resourceVersion === undefined) return options;
  return { ...options, preconditions: { ...preconditions, resourceVersion } };
}
