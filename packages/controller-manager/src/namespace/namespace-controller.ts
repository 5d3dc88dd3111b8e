import {
  formatTime,
  isConflict,
  isNotFound,
  namespaceOf,
  namespaces,
  pods,
  type Namespace,
  type Resource,
  type Stored,
} from '@naru/api';
import { ignoreErrors, listAll, unlessGone, type ReconcileResult } from '@naru/client';
import { messageOf } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { discover } from '../discovery.ts';
import {
  deletableResources,
  KUBERNETES_FINALIZER,
  planConditions,
  withoutAliases,
  type DeletionProgress,
  type Remaining,
} from './plan.ts';

/** Initial delay before rechecking objects that wait for finalizers or a grace period. It doubles with each check. */
const RECHECK_MS = 500;
const RECHECK_MS_MAX = 15_000;

/** Deletes the contents of terminating namespaces, then removes their `kubernetes` finalizer. */
export class NamespaceController extends KeyedLoop {
  readonly #namespaces = this.context.informers.informer(namespaces);
  readonly #pods = this.context.informers.informer(pods);
  readonly #rechecks = new Map<string, number>();

  constructor(context: ControllerContext) {
    super(context, { name: 'namespace', workers: context.options.concurrentSyncs.namespace });
    const { queue } = this;
    const changed = ({ metadata }: Stored<Namespace>): void => {
      if (metadata.deletionTimestamp !== undefined) queue.add(metadata.name);
    };
    this.#namespaces.addHandlers({
      added: changed,
      updated: changed,
      deleted: ({ metadata }) => this.#rechecks.delete(metadata.name),
    });
    // Pods are the slowest to go, so react to their deletion instead of waiting for the next recheck.
    this.#pods.addHandlers({
      deleted: ({ metadata }) => {
        const namespace = this.#namespaces.get('', namespaceOf({ metadata }));
        if (namespace?.metadata.deletionTimestamp !== undefined) queue.add(namespaceOf({ metadata }));
      },
    });
  }

  protected async reconcile(name: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { client } = this.context;
    if (this.#namespaces.get('', name)?.metadata.deletionTimestamp === undefined) return {};
    let namespace: Namespace | undefined = await unlessGone(client.get(namespaces, name, { signal }));
    if (namespace === undefined) return {};
    if (namespace.metadata.deletionTimestamp === undefined) return {};
    if ((namespace.spec?.finalizers ?? []).length === 0) return {};
    const progress = await this.#deleteContent(name, signal);
    namespace = await this.#updateStatus(namespace, progress, signal);
    const done =
      progress.remaining.length === 0 &&
      progress.deletionFailures.length === 0 &&
      progress.discoveryFailures.length === 0;
    if (!done) {
      const checks = this.#rechecks.get(name) ?? 0;
      this.#rechecks.set(name, checks + 1);
      const requeueAfterMs = Math.min(RECHECK_MS * 2 ** checks, RECHECK_MS_MAX);
      return { requeueAfterMs, requeueKind: requeueAfterMs < RECHECK_MS_MAX ? 'retry' : 'periodic' };
    }
    const finalizers = (namespace.spec?.finalizers ?? []).filter((each) => each !== KUBERNETES_FINALIZER);
    await unlessGone(
      client.update(namespaces, { ...namespace, spec: { finalizers } }, { subresource: 'finalize', signal }),
    );
    this.#rechecks.delete(name);
    return {};
  }

  /** Deletes the namespace's pods, and all other objects only once the pods are gone, since pods may depend on them. */
  async #deleteContent(namespace: string, signal: AbortSignal): Promise<DeletionProgress> {
    const { resources, failures } = await discover(this.context.client, { signal });
    const deletable = withoutAliases(deletableResources(resources));
    const isPods = ({ group, resource }: Resource): boolean => group === '' && resource === pods.resource;
    const remaining: Remaining[] = [];
    const deletionFailures: string[] = [];
    const deleteAllOf = async (each: Resource): Promise<void> => {
      try {
        const left = await this.#deleteAll(each, namespace, signal);
        if (left !== undefined) remaining.push(left);
      } catch (error) {
        signal.throwIfAborted();
        deletionFailures.push(messageOf(error));
      }
    };
    await Promise.all(deletable.filter(isPods).map(deleteAllOf));
    if (remaining.length === 0 && deletionFailures.length === 0)
      await Promise.all(deletable.filter((each) => !isPods(each)).map(deleteAllOf));
    return { discoveryFailures: failures, deletionFailures, remaining };
  }

  /** Deletes the objects of one resource. Resolves with a summary of those that remain, or undefined if none do. */
  async #deleteAll(resource: Resource, namespace: string, signal: AbortSignal): Promise<Remaining | undefined> {
    const { client } = this.context;
    const body = { propagationPolicy: 'Background' };
    const list = async (): Promise<Stored[]> =>
      (await listAll(client, resource, { namespace, metadataOnly: true, signal })).items;
    const present = await list();
    if (present.length === 0) return undefined;
    const pending = present.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
    if (pending.length > 0) {
      if (resource.verbs.includes('deletecollection'))
        await client.deleteCollection(resource, { namespace, signal, body });
      else
        for (const { metadata } of pending)
          await unlessGone(client.delete(resource, metadata.name, { namespace, signal, body }));
    }
    const left = pending.length > 0 ? await list() : present;
    if (left.length === 0) return undefined;
    const finalizers = new Map<string, number>();
    for (const { metadata } of left)
      for (const each of metadata.finalizers ?? []) finalizers.set(each, (finalizers.get(each) ?? 0) + 1);
    return { resource, count: left.length, finalizers };
  }

  async #updateStatus(namespace: Namespace, progress: DeletionProgress, signal: AbortSignal): Promise<Namespace> {
    const { client, clock } = this.context;
    const present = namespace.status?.conditions;
    const conditions = planConditions(present, progress, formatTime(clock.now()));
    if (conditions === present && namespace.status?.phase === 'Terminating') return namespace;
    const status = { ...namespace.status, phase: 'Terminating', conditions: [...conditions] };
    const request = client.update(namespaces, { ...namespace, status }, { subresource: 'status', signal });
    // The conditions are only informational, so a conflict need not hold up the deletion.
    return (await ignoreErrors(request, isConflict, isNotFound)) ?? namespace;
  }
}
