/** Authenticates bearer tokens by sending TokenReviews to a webhook. */
import { createHash } from 'node:crypto';
import type { Model } from '@naru/api';
import { ExpiringCache, type Clock, type Logger } from '@naru/component';
import { ReviewWebhook, type ReviewWebhookConfig } from '../webhook/review-webhook.ts';
import type { TokenUser } from './authenticator.ts';

export interface WebhookTokenOptions {
  readonly webhook: ReviewWebhookConfig;
  /** `--authentication-token-webhook-version`: v1 or v1beta1. */
  readonly version: string;
  /** `--authentication-token-webhook-cache-ttl`. */
  readonly cacheTtlMs: number;
  /** The API server's audiences, used when the caller requests none. */
  readonly audiences: readonly string[];
}

/** Size of the cache of TokenReview results. */
const TOKENS_MAX = 4096;

type TokenReviewStatus = Model<'V1TokenReviewStatus'>;

export class WebhookTokenAuthenticator {
  readonly checksAudiences = true;
  readonly #options: WebhookTokenOptions;
  readonly #logger: Logger;
  readonly #webhook: ReviewWebhook;
  readonly #cache: ExpiringCache<TokenUser | undefined>;

  constructor(options: WebhookTokenOptions, { clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#options = options;
    this.#logger = logger;
    this.#webhook = new ReviewWebhook(options.webhook, clock);
    this.#cache = new ExpiringCache(clock, TOKENS_MAX);
  }

  async authenticateToken(token: string, audiences: readonly string[]): Promise<TokenUser | undefined> {
    const wanted = audiences.length === 0 ? this.#options.audiences : audiences;
    // The cache key is a hash, so that the cache holds no tokens.
    const key = createHash('sha256').update(token).update('\0').update(wanted.join('\0')).digest('base64');
    try {
      return await this.#cache.get(
        key,
        async () => await this.#review(token, wanted),
        () => this.#options.cacheTtlMs,
      );
    } catch (error) {
      this.#logger.warn({ err: error }, 'failed to call the token authentication webhook');
      return undefined;
    }
  }

  async #review(token: string, audiences: readonly string[]): Promise<TokenUser | undefined> {
    const review = {
      apiVersion: `authentication.k8s.io/${this.#options.version}`,
      kind: 'TokenReview',
      metadata: {},
      spec: { token, ...(audiences.length === 0 ? {} : { audiences }) },
    };
    const status = (await this.#webhook.review(review, 'V1TokenReviewStatus')) as TokenReviewStatus;
    if (status.authenticated !== true) return undefined;
    const { username = '', uid, groups = [], extra } = status.user ?? {};
    return {
      name: username,
      groups,
      ...(uid === undefined || uid === '' ? {} : { uid }),
      ...(extra === undefined ? {} : { extra }),
      ...((status.audiences ?? []).length === 0 ? {} : { audiences: status.audiences ?? [] }),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#webhook[Symbol.asyncDispose]();
  }
}
