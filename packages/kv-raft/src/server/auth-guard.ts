import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import type { Clock } from '@naru/component';
import { EtcdError, type ServerErrorCode } from '@naru/etcd';
import type { AccessContext } from '../state-machine/access.ts';
import type { AuthInfo } from '../auth/auth-store.ts';
import type { KvStateMachine } from '../state-machine/state-machine.ts';
import type { SignedTokens } from './signed-tokens.ts';

/** The credentials that a request presents. */
export interface Credentials {
  readonly token?: string | undefined;
  /** The common name of the verified client certificate. */
  readonly commonName?: string | undefined;
}

/** Extracts the credentials from a gRPC call or a gateway request. */
export type CredentialsOf = (request: {
  readonly headers: IncomingHttpHeaders;
  readonly socket: Socket;
}) => Credentials;

/** How long to wait for this member to apply the entry that issued a simple token, and the polling interval. */
const TOKEN_WAIT_MS = 2000;
const TOKEN_POLL_MS = 10;

/** Authenticates and authorizes requests. It is a no-op while authentication is disabled. */
export class AuthGuard {
  readonly #machine: KvStateMachine;
  readonly #clock: Clock;
  readonly #signedTokens: SignedTokens | undefined;

  constructor(options: {
    readonly machine: KvStateMachine;
    readonly clock: Clock;
    /** Verifies JWTs. If absent, simple tokens are used. */
    readonly signedTokens?: SignedTokens | undefined;
  }) {
    this.#machine = options.machine;
    this.#clock = options.clock;
    this.#signedTokens = options.signedTokens;
  }

  get enabled(): boolean {
    return this.#machine.auth.enabled;
  }

  /**
   * Authenticates a request. Returns undefined if it is anonymous or authentication is disabled.
   * @throws EtcdError invalidAuthToken
   */
  async infoOf(credentials: Credentials | undefined): Promise<AuthInfo | undefined> {
    if (!this.enabled || credentials === undefined) return undefined;
    const { token, commonName } = credentials;
    if (token !== undefined) {
      const info = await (this.#signedTokens?.verify(token) ?? this.#simple(token));
      if (info === undefined) throw new EtcdError('invalidAuthToken');
      return info;
    }
    return commonName === undefined ? undefined : { user: commonName, revision: this.#machine.auth.revision };
  }

  /** Authenticates a request and runs an authorization check against the current state. @throws EtcdError if either fails */
  async check(
    credentials: Credentials | undefined,
    refuse: (context: AccessContext, info: AuthInfo | undefined) => ServerErrorCode | undefined,
  ): Promise<void> {
    if (!this.enabled) return;
    const info = await this.infoOf(credentials);
    const code = refuse({ auth: this.#machine.auth, leases: this.#machine.store.leases }, info);
    if (code !== undefined) throw new EtcdError(code);
  }

  /** @throws EtcdError unless the caller has the root role */
  async checkAdmin(credentials: Credentials | undefined): Promise<void> {
    await this.check(credentials, ({ auth }, info) => auth.refuseAdmin(info));
  }

  /** Authenticates a simple token. The token ends in the index of the entry that issued it, which a lagging member waits for. */
  async #simple(token: string): Promise<AuthInfo | undefined> {
    const index = Number(/^[^.]+\.(\d{1,15})$/u.exec(token)?.[1] ?? Number.NaN);
    if (Number.isNaN(index)) return undefined;
    const until = this.#clock.monotonic() + TOKEN_WAIT_MS;
    while (this.#machine.appliedIndex < index && this.#clock.monotonic() < until)
      await this.#clock.sleep(TOKEN_POLL_MS);
    const user = this.#machine.tokens.use(token, this.#clock.monotonic());
    return user === undefined ? undefined : { user, revision: this.#machine.auth.revision };
  }
}
