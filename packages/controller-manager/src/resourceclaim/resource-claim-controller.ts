import {
  controllerOf,
  isAlreadyExists,
  isNotFound,
  keyOf,
  namespaceOf,
  pods,
  resourceClaims,
  resourceClaimTemplates,
  type Pod,
  type ResourceClaim,
  type Stored,
} from '@naru/api';
import { getByKey, unlessGone, type ReconcileResult } from '@naru/client';
import { messageOf } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { withoutFinalizer } from '../storage-protection/plan.ts';
import {
  CLAIM_FINALIZER,
  claimFromTemplate,
  claimNameOf,
  entriesWithoutClaim,
  isGeneratedFor,
  isPodDone,
  planClaim,
  podConsumersOf,
} from './plan.ts';

const POD = 'pod:';
const CLAIM = 'claim:';
const TEMPLATE = 'template:';
/** Indexes pods by the prefixed keys of their claims and templates. */
const BY_REFERENCE = 'resource-claim-reference';
/** Indexes claims by the UIDs of their owner and consumers. */
const BY_POD = 'pod';
const NAME_COLLISIONS_MAX = 8;
/** The pod cache may never show a short-lived pod, so no event would report its end. */
const UNCACHED_POD_RECHECK_MS = 10_000;
const none: readonly string[] = [];

function referencesOf(pod: Pod): readonly string[] {
  return (
    pod.spec?.resourceClaims?.flatMap((entry) =>
      [
        [CLAIM, claimNameOf(pod, entry)],
        [TEMPLATE, entry.resourceClaimTemplateName],
      ].flatMap(([prefix, name]) => (name === undefined ? [] : `${prefix}${namespaceOf(pod)}/${name}`)),
    ) ?? none
  );
}

function podUidsOf(claim: ResourceClaim): readonly string[] {
  return [controllerOf(claim), ...podConsumersOf(claim)].flatMap((each) => each?.uid ?? []);
}

/**
 * Creates the ResourceClaims of pods from templates, keeps `reservedFor` in step with the pods, and deallocates a claim when its
 * last consumer is done. The scheduler allocates claims.
 */
export class ResourceClaimController extends KeyedLoop {
  readonly #pods = this.context.informers.informer(pods, { indexers: { [BY_REFERENCE]: referencesOf } });
  readonly #claims = this.context.informers.informer(resourceClaims, { indexers: { [BY_POD]: podUidsOf } });
  readonly #templates = this.context.informers.informer(resourceClaimTemplates);
  readonly #recorder = this.context.recorder('resource_claim');

  constructor(context: ControllerContext) {
    super(context, { name: 'resource_claim', workers: context.options.concurrentSyncs.resourceClaim });

    const enqueueClaimsOf = ({ metadata }: Stored<Pod>): void => {
      for (const claim of this.#claims.byIndex(BY_POD, metadata.uid)) this.queue.add(CLAIM + keyOf(claim));
    };
    const podChanged = (pod: Stored<Pod>): void => {
      if (isPodDone(pod)) return enqueueClaimsOf(pod);
      if (pod.spec?.resourceClaims === undefined) return;
      this.queue.add(POD + keyOf(pod));
      for (const key of referencesOf(pod)) if (key.startsWith(CLAIM)) this.queue.add(key);
    };
    this.#pods.addHandlers({ added: podChanged, updated: podChanged, deleted: enqueueClaimsOf });

    const enqueueUsers = (reference: string): void => {
      for (const pod of this.#pods.byIndex(BY_REFERENCE, reference)) this.queue.add(POD + keyOf(pod));
    };
    const claimChanged = (claim: ResourceClaim): void => {
      this.queue.add(CLAIM + keyOf(claim));
      enqueueUsers(CLAIM + keyOf(claim));
    };
    this.#claims.addHandlers({ added: claimChanged, updated: claimChanged, deleted: claimChanged });
    this.#templates.addHandlers({ added: (template) => enqueueUsers(TEMPLATE + keyOf(template)) });
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult | void> {
    if (key.startsWith(POD)) {
      const pod = getByKey(this.#pods, key.slice(key.indexOf(':') + 1));
      return pod && (await this.#syncPod(pod, signal));
    }
    const claim = getByKey(this.#claims, key.slice(key.indexOf(':') + 1));
    return claim && (await this.#syncClaim(claim, signal));
  }

  async #syncPod(pod: Stored<Pod>, signal: AbortSignal): Promise<void> {
    const namespace = namespaceOf(pod);
    const resourceClaimStatuses = [];
    for (const entry of entriesWithoutClaim(pod, (name) => this.#claims.get(namespace, name)))
      try {
        const { metadata } = await this.#ensureClaim(pod, entry.name, entry.resourceClaimTemplateName ?? '', signal);
        if (metadata.name !== claimNameOf(pod, entry))
          resourceClaimStatuses.push({ name: entry.name, resourceClaimName: metadata.name });
      } catch (error) {
        const message = `PodResourceClaim ${entry.name}: ${messageOf(error)}`;
        this.#recorder.event(pod, { type: 'Warning', reason: 'FailedResourceClaimCreation', message });
        throw error;
      }
    if (resourceClaimStatuses.length === 0) return;
    const patch = { metadata: { uid: pod.metadata.uid }, status: { resourceClaimStatuses } };
    const options = { namespace, subresource: 'status', fieldManager: 'ResourceClaimController', signal };
    await this.context.client.patch(pods, pod.metadata.name, 'strategic', patch, options);
  }

  async #ensureClaim(
    pod: Stored<Pod>,
    entryName: string,
    templateName: string,
    signal: AbortSignal,
  ): Promise<Stored<ResourceClaim>> {
    const { client } = this.context;
    const namespace = namespaceOf(pod);
    const cached = this.#claims.byIndex(BY_POD, pod.metadata.uid).find((each) => isGeneratedFor(each, pod, entryName));
    if (cached !== undefined) return cached;
    const template = this.#templates.get(namespace, templateName);
    if (template === undefined) throw new Error(`resource claim template "${templateName}": not found`);
    for (let collisions = 0; collisions < NAME_COLLISIONS_MAX; collisions++) {
      const claim = claimFromTemplate(pod, entryName, template, collisions);
      try {
        return await client.create(resourceClaims, claim, { namespace, signal });
      } catch (error) {
        if (!isAlreadyExists(error)) throw error;
      }
      const present = await client.get(resourceClaims, claim.metadata.name, { namespace, signal });
      if (isGeneratedFor(present, pod, entryName)) return present;
    }
    throw new Error(`${NAME_COLLISIONS_MAX} generated names are taken by other ResourceClaims`);
  }

  async #syncClaim(claim: Stored<ResourceClaim>, signal: AbortSignal): Promise<ReconcileResult> {
    const { client } = this.context;
    const namespace = namespaceOf(claim);
    const options = { namespace, signal };
    const done = new Set<string>();
    let requeueAfterMs: number | undefined;
    for (const { name, uid } of podConsumersOf(claim)) {
      let pod = this.#pods.get(namespace, name);
      if (pod?.metadata.uid !== uid) {
        // The cache may be behind the scheduler, and a wrong release would give a device to two pods.
        pod = await unlessGone(client.get(pods, name, options));
        if (pod?.metadata.uid === uid) requeueAfterMs = UNCACHED_POD_RECHECK_MS;
      }
      if (pod?.metadata.uid !== uid || isPodDone(pod)) done.add(uid);
    }
    // The garbage collector deletes the claims of an owner that is gone.
    const owner = this.#pods.get(namespace, controllerOf(claim)?.name ?? '');
    if (owner !== undefined && isPodDone(owner)) done.add(owner.metadata.uid);

    const users = this.#pods.byIndex(BY_REFERENCE, CLAIM + keyOf(claim));
    const { status, removesFinalizer, deletes } = planClaim(claim, users, done);
    try {
      let current = claim;
      if (status !== undefined)
        current = await client.update(resourceClaims, { ...claim, status }, { ...options, subresource: 'status' });
      if (removesFinalizer) await client.update(resourceClaims, withoutFinalizer(current, CLAIM_FINALIZER), options);
      const { name, uid } = claim.metadata;
      if (deletes) await client.delete(resourceClaims, name, { ...options, body: { preconditions: { uid } } });
    } catch (error) {
      if (!isNotFound(error)) throw error;
    }
    return { requeueAfterMs };
  }
}
