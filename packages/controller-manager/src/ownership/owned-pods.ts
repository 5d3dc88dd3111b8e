import { controllerOf, equalJson, keyOf, pods, type KubeObject, type Pod, type Selector, type Stored } from '@naru/api';
import { SelectorCache, type Informer } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import type { Expectations } from '../expectations.ts';
import { cachedControllerOf, claim, claimCandidates, controlledBy, controllerIndex } from './claim.ts';

interface OwnedPodsOptions<O extends KubeObject> {
  readonly owners: Informer<O>;
  readonly selectorOf: (owner: Stored<O>) => Selector;
  /** A condition besides the selector. An owned pod that fails it is released. */
  readonly isMember?: (pod: Stored<Pod>, owner: Stored<O>) => boolean;
  /** Receives the observed pod creations and deletions, by owner key. */
  readonly expectations: Expectations;
  /** Called with the key of each owner affected by a pod event. */
  readonly enqueue: (key: string) => void;
  /** Finalizers to add to adopted pods and remove from released ones. */
  readonly finalizers?: readonly string[];
}

/**
 * Maps pod events to the owners of one kind: a pod's controller, or the owners that could adopt an orphan. The constructor
 * registers the event handlers.
 */
export class OwnedPods<O extends KubeObject> {
  readonly informer: Informer<Pod>;
  readonly #context: ControllerContext;
  readonly #options: OwnedPodsOptions<O>;
  readonly #selectors: SelectorCache<O>;

  constructor(context: ControllerContext, options: OwnedPodsOptions<O>) {
    this.#context = context;
    this.#options = options;
    this.#selectors = new SelectorCache(options.owners, options.selectorOf);
    this.informer = context.informers.informer(pods, { indexers: controllerIndex });
    this.informer.addHandlers({
      added: (pod) => this.#added(pod),
      updated: (pod, old) => this.#updated(pod, old),
      deleted: (pod) => this.#deleted(pod),
    });
  }

  /** Resolves a pod's controller reference. Returns undefined unless the kind and UID match. */
  ownerOf(pod: Stored<Pod>): Stored<O> | undefined {
    return cachedControllerOf(pod, this.#options.owners);
  }

  /** The cached pods that the owner controls. */
  of(owner: Stored<O>): readonly Stored<Pod>[] {
    return controlledBy(this.informer, owner);
  }

  /** Adopts and releases pods according to the owner's selector, and ignores those that fail `filter`. Resolves with the pods then owned. */
  async claim(
    owner: Stored<O>,
    signal: AbortSignal,
    filter: (pod: Stored<Pod>) => boolean = () => true,
  ): Promise<Stored<Pod>[]> {
    const { owners, selectorOf, isMember, finalizers } = this.#options;
    const selector = selectorOf(owner);
    return await claim({
      client: this.#context.client,
      owner,
      ownerResource: owners.resource,
      resource: pods,
      selector,
      isMember: (pod) => isMember?.(pod, owner) ?? true,
      candidates: claimCandidates(this.informer, owner, selector).filter(filter),
      signal,
      ...(finalizers === undefined ? {} : { finalizers }),
    });
  }

  #added(pod: Stored<Pod>): void {
    // After a controller restart, a pod may already be terminating when it is first observed.
    if (pod.metadata.deletionTimestamp !== undefined) {
      this.#deleted(pod);
      return;
    }
    const owner = this.ownerOf(pod);
    if (owner !== undefined) {
      this.#options.expectations.creationObserved(keyOf(owner));
      this.#options.enqueue(keyOf(owner));
    } else if (controllerOf(pod) === undefined) this.#enqueueSelecting(pod);
  }

  #updated(pod: Stored<Pod>, old: Stored<Pod>): void {
    const [reference, oldReference] = [controllerOf(pod), controllerOf(old)];
    const former = oldReference?.uid === reference?.uid ? undefined : this.ownerOf(old);
    if (former !== undefined) this.#options.enqueue(keyOf(former));
    if (pod.metadata.deletionTimestamp !== undefined) {
      this.#deleted(pod);
      return;
    }
    const owner = this.ownerOf(pod);
    if (owner !== undefined) this.#options.enqueue(keyOf(owner));
    else if (reference === undefined)
      if (oldReference !== undefined || !equalJson(pod.metadata.labels, old.metadata.labels))
        this.#enqueueSelecting(pod);
  }

  /** Handles a deleted or terminating pod. */
  #deleted(pod: Stored<Pod>): void {
    const owner = this.ownerOf(pod);
    if (owner === undefined) return;
    this.#options.expectations.deletionObserved(keyOf(owner), pod.metadata.uid);
    this.#options.enqueue(keyOf(owner));
  }

  /** Enqueues every owner whose selector matches the orphan, so that one can adopt it. */
  #enqueueSelecting(pod: Stored<Pod>): void {
    for (const { key } of this.#selectors.matching(pod)) this.#options.enqueue(key);
  }
}
