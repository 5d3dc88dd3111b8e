import type { Informer, InformerFactory } from '@naru/client';
import type { KubeObject } from '@naru/api';
import { realTime, waitAtMost } from '@naru/component';
import type { ControlLoop, ControllerContext } from './controller-context.ts';

/** How long controllers wait for all caches to sync. After that, each waits only for its own. */
export const SYNC_WAIT_MS = 10_000;

/** Starts controllers once their caches have synced. A resource that cannot be listed blocks only the controllers that use it. */
export class LoopStarter {
  readonly #context: ControllerContext;
  readonly #loops = new Map<ControlLoop, readonly Informer<KubeObject>[]>();

  constructor(context: ControllerContext) {
    this.#context = context;
  }

  /** Constructs a controller and records the informers that it requests. */
  add(make: (context: ControllerContext) => ControlLoop | undefined): ControlLoop | undefined {
    const shared = this.#context.informers;
    const used: Informer<KubeObject>[] = [];
    const informers: InformerFactory = {
      informer(resource, options) {
        const informer = shared.informer(resource, options);
        used.push(informer);
        return informer;
      },
      find: (resource) => shared.find(resource),
      start: (signal) => shared.start(signal),
      synced: async (options) => await shared.synced(options),
      // The shared factory's owner disposes of it.
      [Symbol.asyncDispose]: async () => {},
    };
    const loop = make({ ...this.#context, informers });
    if (loop !== undefined) this.#loops.set(loop, used);
    return loop;
  }

  /** Resolves when all loops are started. @throws the signal's reason. */
  async start(signal: AbortSignal): Promise<void> {
    const { informers, clock, logger } = this.#context;
    informers.start(signal);
    await waitAtMost(realTime(clock), SYNC_WAIT_MS, informers.synced({ signal }));
    const waiting = [...this.#loops.values()].flat().filter(({ hasSynced }) => !hasSynced);
    const resources = [...new Set(waiting.map(({ resource }) => resource.resource))];
    if (resources.length > 0)
      logger.warn({ resources }, 'caches have not synced, delaying the controllers that need them');
    await Promise.all(
      [...this.#loops].map(async ([loop, used]) => {
        await Promise.all(used.map(async (informer) => await informer.synced({ signal })));
        loop.start(signal);
      }),
    );
    logger.info({ controllers: this.#loops.size }, 'caches synced, controllers started');
  }
}
