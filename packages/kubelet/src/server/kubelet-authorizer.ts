import { DelegatingAuthorizer, type Caller, type Client } from '@naru/client';
import type { Clock } from '@naru/component';

interface KubeletAuthorizerOptions {
  readonly client: Pick<Client, 'create'>;
  readonly nodeName: string;
  readonly clock: Clock;
  readonly allowedTtlMs?: number;
  readonly deniedTtlMs?: number;
}

/** The defaults of `--authorization-webhook-cache-*-ttl`. */
export const ALLOWED_TTL_MS = 5 * 60_000;
export const DENIED_TTL_MS = 30_000;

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
  readonly #nodeName: string;
  readonly #authorizer: DelegatingAuthorizer;

  constructor(options: KubeletAuthorizerOptions) {
    const { client, nodeName, clock, allowedTtlMs = ALLOWED_TTL_MS, deniedTtlMs = DENIED_TTL_MS } = options;
    this.#nodeName = nodeName;
    this.#authorizer = new DelegatingAuthorizer({ client, clock, allowedTtlMs, deniedTtlMs });
  }

  /** @throws Error if the SubjectAccessReview request fails; the caller's request is then rejected */
  async allows(caller: Caller, method: string, path: string): Promise<boolean> {
    const verb = verbs[method] ?? 'get';
    for (const subresource of subresourcesOf(path)) {
      const resourceAttributes = { verb, version: 'v1', resource: 'nodes', subresource, name: this.#nodeName };
      if (await this.#authorizer.allows(caller, { resourceAttributes })) return true;
    }
    return false;
  }
}
