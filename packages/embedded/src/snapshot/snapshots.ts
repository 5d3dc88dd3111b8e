import type { WriteRule } from '@naru/apiserver';
import { UsageError, type Clock, type Suspendable } from '@naru/component';
import { EtcdClient } from '@naru/etcd-client';
import type { ClusterComponents } from '../cluster-components.ts';
import type { OperationQueue } from '../operation-queue.ts';
import type { ClusterTime } from '../time/cluster-time.ts';
import type { Entry } from './plan.ts';
import { readContents, replaceContents } from './store-contents.ts';

/** The state of a cluster, as plain data. The cluster keeps no reference to it. */
export interface EmbeddedSnapshot {
  /** Identifies the cluster. */
  readonly apiserverPort: number;
  readonly entries: readonly Entry[];
  /** The nodes whose kubelets were stopped. */
  readonly failedNodes: readonly string[];
}

/** How long the writes in flight may wait for webhooks before a restore fails those calls, in real time. */
const WEBHOOK_GRACE_MS = 1000;

const isComponent = (user: string): boolean =>
  /^system:(?:kube-controller-manager$|kube-scheduler$|hollow-nodes$|node:)/u.test(user);

/** The Events of components are rejected, because new controllers report old news, such as the registration of each node. */
const holdUsers: WriteRule = (request) => {
  if (request === undefined) return 'pass';
  if (!isComponent(request.user)) return 'hold';
  return request.resource === 'events' ? 'reject' : 'pass';
};
const holdAll: WriteRule = () => 'hold';

interface SnapshotsOptions {
  readonly components: ClusterComponents;
  readonly operations: OperationQueue;
  readonly time: Pick<ClusterTime, 'settle' | 'idle' | 'nodeChanged'>;
  /** Real time. */
  readonly clock: Clock;
}

/**
 * Takes and restores the snapshots of one cluster. A restore writes to the store directly, so admission and finalizers do not run.
 * Controllers, the scheduler and pod workers are rebuilt afterwards, since their memory of the later state would undo it.
 */
export class Snapshots implements AsyncDisposable {
  readonly #options: SnapshotsOptions;
  readonly #added = new Set<Suspendable>();
  #store: EtcdClient | undefined;

  constructor(options: SnapshotsOptions) {
    this.#options = options;
  }

  /** Suspends a controller that acts as a user during each restore, until the result is disposed. */
  addController(controller: Suspendable): Disposable {
    this.#added.add(controller);
    return { [Symbol.dispose]: () => void this.#added.delete(controller) };
  }

  /** Waits for the cluster to settle, and reads its state. @throws Error if it does not settle. */
  async take(): Promise<EmbeddedSnapshot> {
    const { components, operations, time } = this.#options;
    // Queue both at once, so that no other operation runs in between.
    const [, snapshot] = await Promise.all([
      time.settle(),
      operations.run(async () => ({
        apiserverPort: components.apiserver.port,
        entries: await readContents(this.#client(), components.feed),
        failedNodes: [...components.kubelets.byName]
          .filter(([, { current }]) => current === undefined)
          .map(([name]) => name),
      })),
    ]);
    return snapshot;
  }

  /** Resolves when the cluster has the snapshot's state and is idle. @throws UsageError for another cluster's snapshot. */
  async restore(snapshot: EmbeddedSnapshot): Promise<void> {
    const { components, operations } = this.#options;
    const { apiserver } = components;
    if (snapshot.apiserverPort !== apiserver.port) throw new UsageError('the snapshot belongs to another cluster');
    await operations.run(async () => {
      try {
        try {
          await this.#quiesce(snapshot.failedNodes);
          await replaceContents(
            this.#client(),
            components.feed,
            snapshot.entries,
            async () => await apiserver.caughtUp(),
          );
          apiserver.writes.setRule(holdUsers);
          // The informers must have the restored state before anything acts on their caches.
          await this.#idle();
        } finally {
          await components.kubelets.resume(new Set(snapshot.failedNodes));
          await Promise.all([...this.#controllers(), ...this.#kubelets()].map(async (each) => await each.resume()));
        }
        await this.#idle();
      } finally {
        apiserver.writes.setRule(undefined);
        await Promise.all([...this.#added].map(async (each) => await each.resume()));
      }
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#store?.[Symbol.asyncDispose]();
  }

  /** Resolves when nothing writes to the store any more. */
  async #quiesce(failedNodes: readonly string[]): Promise<void> {
    const { components, clock } = this.#options;
    const { apiserver } = components;
    using cleanup = new DisposableStack();
    const interrupt = (): void =>
      void cleanup.use(apiserver.interruptWebhooks(new Error('the cluster is being restored')));
    cleanup.defer(clock.after(WEBHOOK_GRACE_MS, interrupt));
    await Promise.all([...this.#added].map(async (each) => await each.suspend()));
    // Components stop only when their requests have been answered, so those must still pass.
    apiserver.writes.setRule(holdUsers);
    await Promise.all(this.#controllers().map(async (each) => await each.suspend()));
    await components.kubelets.suspend();
    await this.#setFailedNodes(new Set(failedNodes));
    await Promise.all(this.#kubelets().map(async (each) => await each.suspend()));
    apiserver.writes.setRule(holdAll);
    await apiserver.writes.drained();
    await apiserver.caughtUp();
  }

  /** Done before the store is restored, which then also undoes what a starting kubelet writes. */
  async #setFailedNodes(failed: ReadonlySet<string>): Promise<void> {
    const { components, time } = this.#options;
    const changed = [...components.kubelets.byName].filter(
      ([name, { current }]) => failed.has(name) !== (current === undefined),
    );
    await Promise.all(
      changed.map(async ([name, kubelet]) => await (failed.has(name) ? kubelet.stop() : kubelet.start())),
    );
    if (changed.length > 0) await this.#idle();
    // The new node lifecycle controller starts its grace period again.
    if (failed.size > 0) time.nodeChanged();
  }

  #controllers(): readonly Suspendable[] {
    const { controllerManager, scheduler } = this.#options.components;
    return [controllerManager.current, scheduler.current].filter((each) => each !== undefined);
  }

  #kubelets(): readonly Suspendable[] {
    const kubelets = [...this.#options.components.kubelets.byName.values()];
    return kubelets.map(({ current }) => current).filter((each) => each !== undefined);
  }

  async #idle(): Promise<void> {
    const { components, time } = this.#options;
    await time.idle({ parked: () => components.apiserver.writes.held });
  }

  #client(): EtcdClient {
    return (this.#store ??= new EtcdClient(this.#options.components.store));
  }
}
