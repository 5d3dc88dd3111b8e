/** The pods/eviction subresource deletes a pod if its PodDisruptionBudget allows it (k8s.io/kubernetes/pkg/registry/core/pod). */
import { namespaceOf, StatusError, type Stored } from '@naru/api';
import {
  cloneJson,
  findCondition,
  formatTime,
  isConditionTrue,
  labelSelectorFrom,
  newForbidden,
  newStatusError,
  podDisruptionBudgets,
  setCondition,
  type ConditionLike,
  type DeleteOptions,
  type Pod,
  type PodDisruptionBudget,
} from '@naru/api';
import { deleteObject } from './deletion.ts';
import { checkPreconditions, type GenericRegistry } from './generic-registry.ts';
import { ownFieldManager, type RequestContext } from '../request/request-context.ts';
import { trackFields } from './track-fields.ts';
import { refuseUnsafeDelete } from './unsafe-deletion.ts';

/** Maximum number of evictions awaiting confirmation by the disruption controller. Further evictions are rejected. */
const DISRUPTED_PODS_MAX = 2000;
const RETRY_SECONDS = 10;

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
  refuseUnsafeDelete(options, 'pod eviction');
  const { namespace } = context;
  const pod = pods.cache.parsed(pods.get(namespace, name)) as Pod;
  const budget = canIgnoreBudgets(pod) ? undefined : budgetOf(pod, budgets);
  let deletion = options;
  if (budget !== undefined) {
    if (isEvictableUnhealthy(pod, budget)) {
      // Evicting an unready pod uses no budget. The preconditions ensure that the pod has not changed since this check.
      const { uid, resourceVersion } = pod.metadata;
      deletion = { ...options, preconditions: { uid, resourceVersion, ...options.preconditions } as object };
    } else await decrementBudget(budgets, budget.metadata.name, name, context);
  }
  const marked = await markDisrupted(pods, name, deletion, context);
  await deleteObject(pods, name, marked, { ...context, isAdmitted: true });
}

/** Whether the pod can be evicted regardless of budgets, because it is pending, finished or already terminating. */
function canIgnoreBudgets({ metadata, status }: Pod): boolean {
  const phase = status?.phase ?? '';
  return phase === 'Succeeded' || phase === 'Failed' || phase === 'Pending' || metadata.deletionTimestamp !== undefined;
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
  if (status === undefined || (status.observedGeneration ?? 0) < generation)
    throw newBudgetRefusal(`The disruption budget ${name} is still being processed by the server.`, RETRY_SECONDS);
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
    checkPreconditions(pods.resource, old, preconditions?.uid, preconditions?.resourceVersion);
    const pod = marked as Pod;
    const conditions = setCondition(pod.status?.conditions, condition, formatTime(context.nowMs));
    pod.status = { ...pod.status, conditions: [...conditions] as never };
    return Promise.resolve({ object: marked });
  });
  const { resourceVersion } = object.metadata;
  if (preconditions?.resourceVersion === undefined || resourceVersion === undefined || context.dryRun) return options;
  return { ...options, preconditions: { ...preconditions, resourceVersion } };
}
