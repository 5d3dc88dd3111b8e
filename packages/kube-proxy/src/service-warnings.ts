import type { Service } from '@naru/api';
import { getByKey, type EventRecorder, type Informer } from '@naru/client';
import { messageOf, type Logger } from '@naru/component';

/** Maximum number of problems in one message; the rest are counted. */
const PROBLEMS_MAX = 5;
const PROBLEM_LENGTH_MAX = 500;

/** The reasons of the events, with the start of each message. */
const summaries = {
  InvalidValueIgnored: 'ignoring invalid values',
  AddressConflict: 'not serving conflicting addresses',
  FailedToSyncRules: 'failed to apply the rules of the service',
  FailedToStartServiceHealthcheck: 'failed to listen on the health check node port',
} as const;

export type WarningReason = keyof typeof summaries;

interface ServiceWarningsOptions {
  readonly services: Informer<Service>;
  readonly recorder: Pick<EventRecorder, 'event'>;
  readonly logger: Logger;
}

/** Reports the problems of a Service in the log and as Warning events, once until they change. */
export class ServiceWarnings {
  readonly #options: ServiceWarningsOptions;
  readonly #reported = new Map<string, Map<WarningReason, string>>();

  constructor(options: ServiceWarningsOptions) {
    this.#options = options;
  }

  /** Replaces the problems of one kind; an empty list clears them. */
  set(key: string, reason: WarningReason, problems: readonly string[]): void {
    if (problems.length === 0) {
      this.#reported.get(key)?.delete(reason);
      return;
    }
    const { services, recorder, logger } = this.#options;
    const service = getByKey(services, key);
    const shown = problems.slice(0, PROBLEMS_MAX).map((each) => each.slice(0, PROBLEM_LENGTH_MAX));
    if (problems.length > PROBLEMS_MAX) shown.push(`and ${problems.length - PROBLEMS_MAX} more`);
    const message = `${summaries[reason]}: ${shown.join('; ')}`;
    const reported = this.#reported.get(key) ?? new Map<WarningReason, string>();
    if (service === undefined || reported.get(reason) === message) return;
    this.#reported.set(key, reported.set(reason, message));
    logger.warn({ service: key, problems: shown }, summaries[reason]);
    recorder.event(service, { type: 'Warning', reason, message });
  }

  /** Reports an error by its message. */
  fail(key: string, reason: WarningReason, error: unknown): void {
    this.set(key, reason, [messageOf(error)]);
  }

  /** Forgets a deleted Service. */
  forget(key: string): void {
    this.#reported.delete(key);
  }
}
