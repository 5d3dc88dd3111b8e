import { apiVersionOf, subjectAccessReviews, type SubjectAccessReview } from '@naru/api';
import { ExpiringCache, timeoutSignal, type Clock } from '@naru/component';
import type { Client } from './client.ts';
import type { Caller } from './delegating-authenticator.ts';

type Attributes = Pick<SubjectAccessReview['spec'], 'resourceAttributes' | 'nonResourceAttributes'>;

interface DelegatingAuthorizerOptions {
  readonly client: Pick<Client, 'create'>;
  readonly clock: Clock;
  /** How long a decision is cached. */
  readonly allowedTtlMs: number;
  readonly deniedTtlMs: number;
}

const ANSWERS_MAX = 1024;
const REVIEW_TIMEOUT_MS = 5000;

/** Asks the API server whether a user may do something, with a SubjectAccessReview. Decisions are cached. */
export class DelegatingAuthorizer {
  readonly #options: DelegatingAuthorizerOptions;
  readonly #answers: ExpiringCache<boolean>;

  constructor(options: DelegatingAuthorizerOptions) {
    this.#options = options;
    this.#answers = new ExpiringCache(options.clock, ANSWERS_MAX);
  }

  /** @throws Error if the SubjectAccessReview request fails */
  async allows(caller: Caller, attributes: Attributes): Promise<boolean> {
    const { allowedTtlMs, deniedTtlMs } = this.#options;
    return await this.#answers.get(
      JSON.stringify([caller, attributes]),
      async () => await this.#review(caller, attributes),
      (allowed) => (allowed ? allowedTtlMs : deniedTtlMs),
    );
  }

  async #review({ name, groups, uid, extra }: Caller, attributes: Attributes): Promise<boolean> {
    const review: SubjectAccessReview = {
      apiVersion: apiVersionOf(subjectAccessReviews),
      kind: subjectAccessReviews.kind,
      metadata: {},
      spec: {
        user: name,
        groups: [...groups],
        ...(uid === undefined ? {} : { uid }),
        ...(extra === undefined
          ? {}
          : { extra: Object.fromEntries(Object.entries(extra).map(([key, values]) => [key, [...values]])) }),
        ...attributes,
      },
    };
    const signal = timeoutSignal(REVIEW_TIMEOUT_MS);
    const { status } = await this.#options.client.create(subjectAccessReviews, review, { signal });
    return status?.allowed === true;
  }
}
