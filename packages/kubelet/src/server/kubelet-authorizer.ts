import { apiVersionOf, subjectAccessReviews, type SubjectAccessReview } from '@naru/api';
import type { Client } from '@naru/client';
import { ExpiringCache, type Clock } from '@naru/component';

/** An authenticated user of the kubelet API. */
export interface Caller {
  readonly name: string;
  readonly groups: readonly string[];
  readonly uid?: string;
  readonly extra?: Readonly<Record<string, readonly string[]>>;
}

interface KubeletAuthorizerOptions {
  readonly client: Pick<Client, 'create'>;
  readonly nodeName: string;
  readonly clock: Clock;
}

/** How long a decision is cached: upstream's --authorization-webhook-cache-*-ttl. */
const ALLOWED_TTL_MS = 5 * 60_000;
const DENIED_TTL_MS = 30_000;
const ANSWERS_MAX = 1_024;
const REVIEW_TIMEOUT_MS = 5_000;

const verbs: Readonly<Record<string, string>> = {
  GET: 'get',
  HEAD: 'get',
  POST: 'create',
  PUT: 'update',
  PATCH: 'patch',
  DELETE: 'delete',
};

/** Maps a kubelet API path to `nodes` subresources, as upstream. Permission for any one of them is enough. */
function subresourcesOf(path: string): readonly string[] {
  for (const [prefix, ...subresources] of [
    ['/stats', 'stats'],
    ['/metrics', 'metrics'],
    ['/logs', 'log'],
    ['/spec', 'spec'],
    ['/pods', 'pods', 'proxy'],
    ['/healthz', 'healthz', 'proxy'],
  ] as const)
    if (path === prefix || path.startsWith(`${prefix}/`)) return subresources;
  return ['proxy'];
}

/**
 * Authorizes kubelet API requests with a SubjectAccessReview on the Node's subresources, like upstream's Webhook mode. Decisions
 * are cached.
 */
export class KubeletAuthorizer {
  readonly #options: KubeletAuthorizerOptions;
  readonly #answers: ExpiringCache<boolean>;

  constructor(options: KubeletAuthorizerOptions) {
    this.#options = options;
    this.#answers = new ExpiringCache(options.clock, ANSWERS_MAX);
  }

  /** @throws Error if the SubjectAccessReview request fails; the caller's request is then rejected */
  async allows(caller: Caller, method: string, path: string): Promise<boolean> {
    const verb = verbs[method] ?? 'get';
    for (const subresource of subresourcesOf(path)) {
      const isAllowed = await this.#answers.get(
        JSON.stringify([caller, verb, subresource]),
        async () => await this.#review(caller, verb, subresource),
        (allowed) => (allowed ? ALLOWED_TTL_MS : DENIED_TTL_MS),
      );
      if (isAllowed) return true;
    }
    return false;
  }

  async #review({ name, groups, uid, extra }: Caller, verb: string, subresource: string): Promise<boolean> {
    const { client, nodeName } = this.#options;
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
        resourceAttributes: { verb, version: 'v1', resource: 'nodes', subresource, name: nodeName },
      },
    };
    const signal = AbortSignal.timeout(REVIEW_TIMEOUT_MS);
    const { status } = await client.create(subjectAccessReviews, review, { signal });
    return status?.allowed === true;
  }
}
