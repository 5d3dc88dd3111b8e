import { familyOf } from '@naru/api';
import type { Logger } from '@naru/component';
import { runProgram } from '@naru/node';
import { runDeletion } from '../conntrack.ts';

interface ReleasedAddressesOptions {
  readonly deleteFlows: (addresses: ReadonlySet<string>) => Promise<void>;
  /** Called when addresses are no longer pending. */
  readonly onCleared: () => void;
  readonly logger: Logger;
}

/**
 * Deletes the conntrack entries of addresses that pods have released, because the next pod with the address would inherit the
 * flows that its predecessor was allowed. It works in the background and in batches, so that it does not delay rules.
 */
export class ReleasedAddresses implements AsyncDisposable {
  readonly #options: ReleasedAddressesOptions;
  #queued = new Set<string>();
  #batch: ReadonlySet<string> = new Set();
  #running: Promise<void> | undefined;

  constructor(options: ReleasedAddressesOptions) {
    this.#options = options;
  }

  add(addresses: readonly string[]): void {
    for (const address of addresses) this.#queued.add(address);
    if (this.#queued.size > 0) this.#running ??= this.#run();
  }

  isPending(address: string): boolean {
    return this.#queued.has(address) || this.#batch.has(address);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#running;
  }

  async #run(): Promise<void> {
    const { deleteFlows, onCleared, logger } = this.#options;
    while (this.#queued.size > 0) {
      [this.#batch, this.#queued] = [this.#queued, new Set()];
      await deleteFlows(this.#batch).catch((error: unknown) =>
        logger.warn({ err: error }, 'failed to delete the conntrack entries of released pod addresses'),
      );
      this.#batch = new Set();
      onCleared();
    }
    this.#running = undefined;
  }
}

/** Deletes the conntrack entries of flows from or to the addresses. It lists first, because each deletion scans the table. */
export async function deleteFlowsOf(addresses: ReadonlySet<string>): Promise<void> {
  for (const family of new Set([...addresses].map((each) => familyOf(each).toLowerCase())))
    for (const filter of await filtersMatching(addresses, family)) await runDeletion(['-D', '-f', family, filter]);
}

async function filtersMatching(addresses: ReadonlySet<string>, family: string): Promise<ReadonlySet<string>> {
  const filters = new Set<string>();
  const onLine = (line: string): void => {
    // The source of the reply is the destination after DNAT.
    const [client = '', server = ''] = line.match(/(?<=\bsrc=)\S+/gu) ?? [];
    if (addresses.has(client)) filters.add(`--orig-src=${client}`);
    if (addresses.has(server)) filters.add(`--reply-src=${server}`);
  };
  await runProgram('conntrack', ['-L', '-f', family], { onLine });
  return filters;
}
