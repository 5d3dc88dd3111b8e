import {
  addAmounts,
  amountsOf,
  deviceClasses,
  firstExtendedClaimAmong,
  formatAmounts,
  pods,
  quotaEvaluator,
  quotaMatches,
  resourceClaims,
  resourceQuotas,
  type Amounts,
  type Quantity,
  type QuotaEvaluator,
  type RelatedObjects,
  type ResourceQuota,
  type Stored,
} from '@naru/api';
import type { Clock } from '@naru/component';
import type { AdmissionAttributes, AdmissionPlugin } from '../registry/admission.ts';
import { QuotaLedger } from './quota-ledger.ts';
import { refuse } from './refusal.ts';

/** Kinds that no quota counts. */
const ignored: ReadonlySet<string> = new Set([
  'events.',
  'events.events.k8s.io',
  'localsubjectaccessreviews.authorization.k8s.io',
]);

/**
 * Enforces a namespace's ResourceQuotas. A write's usage is added to each quota's status before the write, or the write is
 * rejected. Deletions are not handled here: the resource quota controller recalculates usage.
 */
export function resourceQuotaPlugin(clock: Clock): AdmissionPlugin {
  const ledger = new QuotaLedger();
  return {
    name: 'ResourceQuota',
    handles: (operation, { group, resource, namespaced }, subresource) =>
      namespaced &&
      !ignored.has(`${resource}.${group}`) &&
      quotaEvaluator({ group, resource }).handles(operation, subresource),
    async validate(attributes, store) {
      const { namespace, object } = attributes;
      if (object === undefined) return;
      const evaluator = quotaEvaluator(attributes.resource);
      const related: RelatedObjects = {
        deviceClass: (name) => store.get(deviceClasses, '', name),
        pod: (name) => store.get(pods, namespace, name),
        firstExtendedClaim: firstExtendedClaimAmong(() => store.list(resourceClaims, namespace)),
      };
      const charges = store
        .list(resourceQuotas, namespace)
        .filter((quota) => quotaMatches(quota, evaluator, object))
        .map((quota) => ({
          quota,
          attributes,
          evaluator,
          delta: deltaOf(quota, attributes, evaluator, clock.now(), related),
        }))
        // Other updates that add no usage pass even if the object does not satisfy the quota.
        .filter(
          ({ delta }) => delta.size > 0 || attributes.operation === 'CREATE' || attributes.subresource === 'resize',
        );
      // Check all quotas before charging any.
      for (const charge of charges) checkQuota(charge.quota, charge);
      if (attributes.dryRun) return;
      for (const charge of charges.filter(({ delta }) => delta.size > 0))
        await ledger.charge(store, namespace, charge.quota.metadata.name, (quota) =>
          quotaMatches(quota, evaluator, object) ? checkQuota(quota, charge) : quota,
        );
    },
  };
}

/** The usage that the write adds to a quota: all of it if the object enters the quota's scope. The controller accounts for decreases. */
function deltaOf(
  quota: ResourceQuota,
  attributes: AdmissionAttributes,
  evaluator: QuotaEvaluator,
  nowMs: number,
  related: RelatedObjects,
): Amounts {
  const { object, oldObject } = attributes;
  if (object === undefined) return new Map();
  const delta = evaluator.usage(object, nowMs, related);
  if (oldObject !== undefined && quotaMatches(quota, evaluator, oldObject))
    addAmounts(
      delta,
      new Map([...evaluator.usage(oldObject, nowMs, related)].map(([name, amount]) => [name, amount.negate()])),
    );
  for (const [name, amount] of delta) if (amount.sign <= 0) delta.delete(name);
  return delta;
}

interface Request {
  readonly attributes: AdmissionAttributes;
  readonly evaluator: QuotaEvaluator;
  readonly delta: Amounts;
}

/** Returns the quota with the request's usage added. @throws StatusError Forbidden. */
function checkQuota(quota: Stored<ResourceQuota>, { attributes, evaluator, delta }: Request): Stored<ResourceQuota> {
  const name = quota.metadata.name;
  const hard = amountsOf(quota.status?.hard ?? {});
  const used = amountsOf(quota.status?.used ?? {});
  const restricted = evaluator.matchingResources(hard.keys());
  const { object } = attributes;
  if (object === undefined) return quota;
  const problem = evaluator.constraintProblem?.(restricted, object);
  if (problem !== undefined) throw refuse(attributes, `failed quota: ${name}: ${problem}`);
  const unknown = restricted.filter((each) => !used.has(each));
  if (unknown.length > 0)
    throw refuse(attributes, `status unknown for quota: ${name}, resources: ${restricted.toSorted().join(',')}`);
  const requested = new Map([...delta].filter(([each]) => hard.has(each)));
  if (requested.size === 0) return quota;
  const next = new Map(used);
  addAmounts(next, requested);
  const exceeded = [...requested.keys()].filter((each) => exceeds(next.get(each), hard.get(each)));
  // A status reports what has already happened, so it may exceed the quota.
  if (exceeded.length > 0 && attributes.subresource !== 'status')
    throw refuse(
      attributes,
      `exceeded quota: ${name}, requested: ${print(requested, exceeded)}, used: ${print(used, exceeded)}, limited: ${print(hard, exceeded)}`,
    );
  const texts = formatAmounts(next);
  return { ...quota, status: { ...quota.status, used: texts } };
}

function exceeds(amount: Quantity | undefined, limit: Quantity | undefined): boolean {
  return amount !== undefined && limit !== undefined && amount.compare(limit) > 0;
}

function print(amounts: Amounts, names: readonly string[]): string {
  return names
    .toSorted()
    .filter((name) => amounts.has(name))
    .map((name) => `${name}=${amounts.get(name)?.toString() ?? ''}`)
    .join(',');
}
