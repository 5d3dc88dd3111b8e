import {
  addAmounts,
  customResourceDefinitions,
  equalJson,
  firstExtendedClaimAmong,
  formatAmounts,
  keyOf,
  pods,
  quotaEvaluator,
  quotaUsage,
  resourceClaims,
  resourceQuotas,
  splitKey,
  type DeviceClass,
  type GroupResource,
  type KubeObject,
  type Quantity,
  type RelatedObjects,
  type ResourceClaim,
} from '@naru/api';
import type { ReconcileResult } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { updateStatus } from '../writes.ts';
import { CountedObjects } from './counted-objects.ts';
import { countedKinds, lowers, planStatus } from './plan.ts';

/** Delay before recounting after usage decreased, in case the caches missed a newly created object. */
const RECOUNT_MS = 3000;
/** Delay before counting the objects of a new or changed CRD, so that discovery lists it. */
const DISCOVERY_DELAY_MS = 1000;

/** Recalculates the usage of ResourceQuotas. Between recalculations, quota admission adds newly created objects. */
export class ResourceQuotaController extends KeyedLoop {
  readonly #quotas = this.context.informers.informer(resourceQuotas);
  readonly #objects: CountedObjects;
  #signal: AbortSignal | undefined;

  constructor(context: ControllerContext) {
    super(context, { name: 'resourcequota_primary', workers: context.options.concurrentSyncs.resourceQuota });
    this.#objects = new CountedObjects(context, {
      updated: (kind, object, old) => this.#recountChanged(kind, object, old),
      deleted: (kind, object) => this.#recount(kind, object.metadata.namespace),
      unserved: (kind) => this.#recount(kind),
      deviceClassChanged: () => this.#recount(resourceClaims),
    });
    this.disposables.use(this.#objects);
    const { queue } = this;
    this.#quotas.addHandlers({
      added: (quota) => queue.add(keyOf(quota)),
      updated: (quota, old) => {
        // Ignore status updates, such as those made by quota admission.
        if (!equalJson(quota.spec, old.spec) || quota.metadata.uid !== old.metadata.uid) queue.add(keyOf(quota));
      },
    });
    // A CRD's name is PLURAL.GROUP.
    const defined = ({ metadata: { name = '' } }: KubeObject): void => {
      const [resource = '', ...group] = name.split('.');
      for (const key of this.#counting({ group: group.join('.'), resource })) queue.addAfter(key, DISCOVERY_DELAY_MS);
    };
    context.informers
      .informer(customResourceDefinitions, { metadataOnly: true })
      .addHandlers({ added: defined, updated: defined });
  }

  override start(signal: AbortSignal): void {
    this.#signal = signal;
    super.start(signal);
  }

  #recount(kind: GroupResource, namespace?: string): void {
    for (const key of this.#counting(kind, namespace)) this.enqueuePaced(key);
  }

  /** The keys of the quotas that count a resource, in one namespace or in all. */
  #counting(kind: GroupResource, namespace?: string): readonly string[] {
    const isIt = (each: GroupResource): boolean => each.group === kind.group && each.resource === kind.resource;
    return this.#quotas
      .list(namespace)
      .filter((quota) => countedKinds(quota).some(isIt))
      .map(keyOf);
  }

  /** Recounts the quotas of which an update changed the usage, also by moving the object into or out of their scope. */
  #recountChanged(kind: GroupResource, object: KubeObject, old: KubeObject): void {
    const evaluator = quotaEvaluator(kind);
    const nowMs = this.context.clock.now();
    for (const quota of this.#quotas.list(object.metadata.namespace)) {
      const usageOf = (each: KubeObject): unknown => formatAmounts(quotaUsage(quota, evaluator, [each], nowMs));
      if (!equalJson(usageOf(object), usageOf(old))) this.enqueuePaced(keyOf(quota));
    }
  }

  async #relatedTo(claims: readonly KubeObject[], namespace: string, signal: AbortSignal): Promise<RelatedObjects> {
    const byName = (list: readonly KubeObject[]) => new Map(list.map((each) => [each.metadata.name, each]));
    const classes = byName(await this.#objects.listDeviceClasses(signal));
    const owners = byName(await this.#objects.list(pods, namespace, signal));
    return {
      deviceClass: (name) => classes.get(name) as DeviceClass | undefined,
      pod: (name) => owners.get(name),
      firstExtendedClaim: firstExtendedClaimAmong(() => claims as readonly ResourceClaim[]),
    };
  }

  protected async reconcile(key: string): Promise<ReconcileResult> {
    // Use the controller's signal, because informers outlive the reconcile that starts them.
    const signal = this.#signal;
    if (signal === undefined) return {};
    const { namespace, name } = splitKey(key);
    const quota = this.#quotas.get(namespace, name);
    if (quota === undefined || quota.metadata.deletionTimestamp !== undefined) return {};
    const { client, clock, options } = this.context;
    const usage = new Map<string, Quantity>();
    let fallsWithTime = false;
    let counted = 0;
    for (const kind of countedKinds(quota)) {
      const objects = await this.#objects.list(kind, namespace, signal);
      const areClaims = quotaEvaluator(kind) === quotaEvaluator(resourceClaims);
      const related = areClaims ? await this.#relatedTo(objects, namespace, signal) : undefined;
      // Each kind costs a pass over `hard`, which may name thousands of kinds that do not exist.
      if (objects.length === 0) continue;
      counted += objects.length;
      const evaluator = quotaEvaluator(kind);
      const nowMs = clock.now();
      addAmounts(usage, quotaUsage(quota, evaluator, objects, nowMs, related));
      // A terminating pod stops counting after its grace period, without a change to any object.
      const terminating = objects.filter(({ metadata }) => metadata.deletionTimestamp !== undefined);
      const usageAt = (ms: number): unknown => formatAmounts(quotaUsage(quota, evaluator, terminating, ms));
      fallsWithTime ||= !equalJson(usageAt(nowMs), usageAt(Infinity));
    }
    this.pace(key, counted);
    const status = planStatus(quota, usage);
    const requeueKind = fallsWithTime ? undefined : 'periodic';
    const resync = { requeueAfterMs: options.resourceQuotaSyncPeriodMs, requeueKind } as const;
    if (status === undefined) return resync;
    const updated = await updateStatus(client, resourceQuotas, { ...quota, status }, signal);
    if (updated === undefined) return {};
    return lowers(quota, status) ? { requeueAfterMs: RECOUNT_MS } : resync;
  }
}
