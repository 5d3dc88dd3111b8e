import type { KubeObject, Resource } from '@naru/api';
import { SharedInformer, type Client, type Informer, type InformerOptions } from '@naru/client';
import type { Clock, Logger } from '@naru/component';

export interface PodWatchOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly random: () => number;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** Asks for another sync of the pod. */
  readonly onChange: (podUid: string) => void;
}

/** A watch that runs only while a pod needs it, and wakes its pods on changes. */
export class PodWatch<T extends KubeObject> {
  readonly #start: () => Informer<T>;
  readonly #podUids = new Set<string>();
  #informer: Informer<T> | undefined;

  /** @param podOf the only pod that an object concerns; by default, it concerns all */
  constructor(
    resource: Resource<T>,
    { podOf, ...selection }: InformerOptions<T> & { readonly podOf?: (object: T) => string },
    options: PodWatchOptions,
  ) {
    this.#start = () => {
      const informer = new SharedInformer(resource, selection, options);
      const changed = (object?: T): void => {
        for (const uid of this.#podUids)
          if (object === undefined || (podOf?.(object) ?? uid) === uid) options.onChange(uid);
      };
      informer.addHandlers({ added: changed, updated: changed, deleted: changed, listed: changed });
      informer.start(options.signal);
      return informer;
    };
  }

  acquire(podUid: string): Informer<T> {
    this.#podUids.add(podUid);
    return (this.#informer ??= this.#start());
  }

  async release(podUid: string): Promise<void> {
    if (!this.#podUids.delete(podUid) || this.#podUids.size > 0) return;
    const informer = this.#informer;
    this.#informer = undefined;
    await informer?.[Symbol.asyncDispose]();
  }
}
