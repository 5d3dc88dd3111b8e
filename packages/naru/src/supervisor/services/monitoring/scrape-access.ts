import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { BoundedMap } from '@naru/api';
import { DelegatingAuthenticator, DelegatingAuthorizer, type Client } from '@naru/client';
import type { CertificateAuthority, Clock, Logger } from '@naru/component';

/** `unavailable`: the decision needs the API, which does not answer. */
export type Decision = 'allowed' | 'unauthenticated' | 'forbidden' | 'unavailable';

interface ScrapeAccessOptions {
  readonly authority: CertificateAuthority;
  /** Creates TokenReviews and SubjectAccessReviews. */
  readonly client: Pick<Client, 'create'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The bootstrap policy lets these groups read metrics, and the API servers restore it at each start. */
const ALLOWED_GROUPS: readonly string[] = ['system:monitoring', 'system:masters'];
/** How long reviews are cached, as in the controller manager and the scheduler. */
export const REVIEW_TTL_MS = 10_000;
/** How long a credential stays accepted after its last successful review, while the API does not answer. */
export const OUTAGE_GRACE_MS = 3_600_000;
/** How long such a credential waits for a review. It must leave time for the scrape, whose default timeout is 10 s. */
export const REVIEW_WAIT_MS = 2000;
export const GRANTS_MAX = 256;

/**
 * Authorizes scrapes: the user must be allowed to `get` /metrics. Client certificates of the built-in groups are checked without
 * the API, so they work during any outage.
 */
export class ScrapeAccess {
  readonly #options: ScrapeAccessOptions;
  readonly #byCertificate: DelegatingAuthenticator;
  readonly #authenticator: DelegatingAuthenticator;
  readonly #authorizer: DelegatingAuthorizer;
  /** When each credential, by its hash, last passed a review. */
  readonly #grantedMs = new BoundedMap<string, number>(GRANTS_MAX);

  constructor(options: ScrapeAccessOptions) {
    this.#options = options;
    const { authority, client, clock } = options;
    const authentication = { clock, trust: () => ({ authority }), tokenTtlMs: REVIEW_TTL_MS };
    this.#byCertificate = new DelegatingAuthenticator(authentication);
    this.#authenticator = new DelegatingAuthenticator({ ...authentication, client });
    const ttls = { allowedTtlMs: REVIEW_TTL_MS, deniedTtlMs: REVIEW_TTL_MS };
    this.#authorizer = new DelegatingAuthorizer({ client, clock, ...ttls });
  }

  async decide(request: IncomingMessage): Promise<Decision> {
    const { clock } = this.#options;
    const certified = await this.#byCertificate.authenticate(request);
    if (certified?.groups.some((each) => ALLOWED_GROUPS.includes(each)) === true) return 'allowed';
    const credential = JSON.stringify(certified ?? request.headers.authorization ?? '');
    const key = createHash('sha256').update(credential).digest('base64');
    const isGranted = (): boolean => clock.monotonic() - (this.#grantedMs.get(key) ?? -Infinity) < OUTAGE_GRACE_MS;
    const late = Promise.withResolvers<Decision>();
    const cancel = isGranted() ? clock.after(REVIEW_WAIT_MS, () => late.resolve('unavailable')) : undefined;
    const decision = await Promise.race([this.#review(request, key), late.promise]).finally(cancel);
    return decision === 'unavailable' && isGranted() ? 'allowed' : decision;
  }

  async #review(request: IncomingMessage, key: string): Promise<Decision> {
    let decision: Decision = 'unauthenticated';
    try {
      const caller = await this.#authenticator.authenticate(request);
      const attributes = { nonResourceAttributes: { verb: 'get', path: '/metrics' } };
      if (caller !== undefined)
        decision = (await this.#authorizer.allows(caller, attributes)) ? 'allowed' : 'forbidden';
    } catch (error) {
      // Not a warning, since any client can cause it, and nothing rotates the supervisor's log.
      this.#options.logger.debug({ err: error }, 'failed to review the credentials of a scrape');
      return 'unavailable';
    }
    this.#grantedMs.delete(key);
    if (decision === 'allowed') this.#grantedMs.set(key, this.#options.clock.monotonic());
    return decision;
  }
}
