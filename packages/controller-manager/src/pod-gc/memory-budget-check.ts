import { isForbidden } from '@naru/api';
import type { ControllerContext } from '../controller-context.ts';

/** How long to wait after an API server has reported no budget. Its metrics can be megabytes. */
const NO_BUDGET_PAUSE_MS = 600_000;

/** Reads the use of the memory budget from the metrics of an API server. All of them count the same objects. */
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
    const metrics = await client.raw('GET', '/metrics', { accept: 'text/plain', signal }).catch((error: unknown) => {
      if (!isForbidden(error)) throw error;
    });
    const text = typeof metrics === 'string' ? metrics : '';
    const budget = /^naru_object_quota_bytes\{storage="memory"\} (\S+)$/mu.exec(text)?.[1];
    const used = /^naru_object_quota_used_bytes\{storage="memory"\} (\S+)$/mu.exec(text)?.[1];
    if (budget === undefined) this.#pausedUntilMs = clock.monotonic() + NO_BUDGET_PAUSE_MS;
    return Number(used) > Number(budget);
  }
}
