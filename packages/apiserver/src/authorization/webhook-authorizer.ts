/** Authorizes requests by sending SubjectAccessReviews to a webhook. */
import type { Unvalidated } from '@naru/api';
import { CelError, toCel } from '@naru/cel';
import { ExpiringCache, type Clock, type Logger } from '@naru/component';
import { conditionsHold, type CompiledCondition } from '../webhook/match-conditions.ts';
import { ReviewWebhook, type ReviewWebhookConfig } from '../webhook/review-webhook.ts';
import type { AuthorizationAttributes, Authorizer, Verdict } from './authorizer.ts';
import { selectorsToReview } from './selectors.ts';

export interface WebhookAuthorizerOptions {
  readonly webhook: ReviewWebhookConfig;
  /** `--authorization-webhook-version`: v1 or v1beta1. */
  readonly version: string;
  readonly authorizedTtlMs: number;
  readonly unauthorizedTtlMs: number;
  /** Timeout of one webhook call; default 30 s. */
  readonly timeoutMs?: number;
  /** The decision when the webhook call or a match condition fails; default NoOpinion. */
  readonly failurePolicy?: 'NoOpinion' | 'Deny';
  /** Match conditions, which must all be true for the webhook to be called. Their `request` variable is the v1 review spec. */
  readonly conditions?: readonly CompiledCondition[];
}

/** Size of the cache of webhook decisions. */
const CACHE_ENTRIES_MAX = 8192;
/** Reviews whose JSON spec has more characters than this are not cached. */
const CACHE_KEY_LENGTH_MAX = 10_000;

type ReviewStatus = Unvalidated<'V1SubjectAccessReviewStatus'>;

const noOpinion: Verdict = { decision: 'no-opinion', reason: '' };

export class WebhookAuthorizer implements Authorizer {
  readonly #options: WebhookAuthorizerOptions;
  readonly #logger: Logger;
  readonly #webhook: ReviewWebhook;
  readonly #cache: ExpiringCache<Verdict>;

  constructor(
    options: WebhookAuthorizerOptions,
    { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
  ) {
    this.#options = options;
    this.#logger = logger;
    this.#webhook = new ReviewWebhook(options.webhook, clock, options.timeoutMs);
    this.#cache = new ExpiringCache(clock, CACHE_ENTRIES_MAX);
  }

  /** Synchronous authorization cannot call the webhook, so it has no opinion. */
  authorize(): Verdict {
    return noOpinion;
  }

  /** Calls the webhook or uses a cached decision. On an error, the failure policy decides. */
  async decide(attributes: AuthorizationAttributes): Promise<Verdict> {
    const { authorizedTtlMs, unauthorizedTtlMs, conditions = [] } = this.#options;
    try {
      if (!conditionsHold(conditions, () => ({ request: toCel(conditionSpecOf(attributes)) }))) return noOpinion;
      const spec = this.#specOf(attributes);
      const key = JSON.stringify(spec);
      const review = async (): Promise<Verdict> => await this.#review(spec);
      if (key.length > CACHE_KEY_LENGTH_MAX) return await review();
      return await this.#cache.get(key, review, ({ decision }) =>
        decision === 'allow' ? authorizedTtlMs : unauthorizedTtlMs,
      );
    } catch (error) {
      if (error instanceof CelError)
        this.#logger.warn({ err: error }, 'failed to evaluate a match condition of the authorization webhook');
      else this.#logger.warn({ err: error }, 'failed to call the authorization webhook');
      const decision = this.#options.failurePolicy === 'Deny' ? 'deny' : 'no-opinion';
      return { decision, reason: '', error: (error as Error).message };
    }
  }

  async #review(spec: object): Promise<Verdict> {
    const review = {
      apiVersion: `authorization.k8s.io/${this.#options.version}`,
      kind: 'SubjectAccessReview',
      metadata: {},
      spec,
    };
    const status: ReviewStatus = await this.#webhook.review(review, 'V1SubjectAccessReviewStatus');
    const { allowed = false, denied = false, reason = '' } = status;
    if (allowed && denied)
      return { decision: 'deny', reason, error: 'webhook subject access review returned both allow and deny response' };
    return { decision: denied ? 'deny' : allowed ? 'allow' : 'no-opinion', reason };
  }

  #specOf({ user, verb, isResourceRequest, path, ...resource }: AuthorizationAttributes): object {
    const { namespace, group, version, resource: plural, subresource, name } = resource;
    const present = (fields: Readonly<Record<string, string>>): object =>
      Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== ''));
    return {
      ...(isResourceRequest
        ? {
            resourceAttributes: {
              ...present({ namespace, verb, group, version, resource: plural, subresource, name }),
              ...selectorsToReview(resource),
            },
          }
        : { nonResourceAttributes: present({ path, verb }) }),
      user: user.name,
      // v1beta1 calls this field `group`.
      ...(user.groups.length === 0 ? {} : { [this.#options.version === 'v1beta1' ? 'group' : 'groups']: user.groups }),
      ...(user.extra === undefined ? {} : { extra: user.extra }),
      ...(user.uid === undefined || user.uid === '' ? {} : { uid: user.uid }),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#webhook[Symbol.asyncDispose]();
  }
}

/** The review spec for match conditions. It includes empty fields, so that CEL expressions can access them. */
function conditionSpecOf({ user, verb, isResourceRequest, path, ...resource }: AuthorizationAttributes): object {
  const { namespace, group, version, resource: plural, subresource, name } = resource;
  return {
    user: user.name,
    groups: user.groups,
    uid: user.uid ?? '',
    extra: user.extra ?? {},
    ...(isResourceRequest
      ? {
          resourceAttributes: {
            namespace,
            verb,
            group,
            version,
            resource: plural,
            subresource,
            name,
            ...selectorsToReview(resource),
          },
        }
      : { nonResourceAttributes: { path, verb } }),
  };
}
