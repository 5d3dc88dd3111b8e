import { isForbidden, isNotFound } from '@naru/api';
import { MEMORY_BUDGET_PATH, type BudgetUsage } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';

/** How long to wait after an API server has reported no budget. */
const NO_BUDGET_PAUSE_MS = 600_000;

/** Reads the use of the memory budget from an API server. All of them count the same objects. */
export class MemoryBudgetCheck {
  readonly #context: Pick<ControllerContext, 'client' | 'clock'>;
  #pausedUntilMs = -Infinity;

  constructor(context: Pick<ControllerContext, 'client' | 'clock'>) {
    this.#context = context;
  }

  /** False if the API server has no budget or refuses the request, as kube-apiserver does by default. */
  async isExceeded(signal: AbortSignal): Promise<boolean> {
    const { client, clock } = this.#context;
    if (clock.monotonic() < this.#pausedUntilMs) return false;
    try {
      const { memory } = (await client.raw('GET', MEMORY_BUDGET_PATH, { signal })) as BudgetUsage;
      return memory.usedBytes > memory.bytesMax;
    } catch (error) {
      if (!isForbidden(error) && !isNotFound(error)) throw error;
      this.#pausedUntilMs = clock.monotonic() + NO_BUDGET_PAUSE_MS;
      return false;
    }
  }
}
