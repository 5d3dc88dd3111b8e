import { hash } from 'node:crypto';
import { getOrInsert, secrets, type Secret } from '@naru/api';
import type { SharedInformerDependencies } from '@naru/client';
import { NamedObjects } from '../named-objects.ts';
import type { BasicAuth } from '../plan/model/protection.ts';
import { parseHtpasswd, type Htpasswd } from '../plan/request/htpasswd.ts';
import { PasswordVerifier } from './password-verifier.ts';

/** The time of a check grows with the password's length. htpasswd has the same limit. */
const PASSWORD_BYTES_MAX = 256;
/** Maximum number of remembered logins per Secret. */
const LOGINS_MAX = 1000;

/** `unavailable`: the Secret is missing or unusable. `busy`: the password could not be checked now. */
export type Authentication = 'accepted' | 'rejected' | 'unavailable' | 'busy';

interface Users extends Htpasswd {
  /** Successful and pending checks, by a digest of the credentials. Clients send their password with every request. */
  readonly logins: Map<string, Promise<Authentication>>;
}

const keyOf = ({ namespace, secret }: BasicAuth): string => `${namespace}/${secret}`;

/** Checks basic auth credentials against Secrets. */
export class BasicAuthenticator implements AsyncDisposable {
  readonly #dependencies: SharedInformerDependencies;
  readonly #verifier: PasswordVerifier;
  readonly #secrets: NamedObjects<Secret>;
  /** Keyed by the cached object, so a changed Secret forgets its logins. */
  readonly #users = new WeakMap<Secret, Partial<Record<BasicAuth['format'], Users>>>();

  constructor(dependencies: SharedInformerDependencies) {
    this.#dependencies = dependencies;
    this.#verifier = new PasswordVerifier(dependencies.clock);
    this.#secrets = new NamedObjects(secrets, dependencies);
  }

  /** Registers a listener for the first list and each change of a watched Secret. */
  onChange(listener: () => void): void {
    this.#secrets.onChange(listener);
  }

  /** Watches exactly the Secrets of these rules. */
  watch(rules: readonly BasicAuth[]): void {
    this.#secrets.watch(rules.map(keyOf));
  }

  /** The error in a rule's Secret, as an event message; undefined if the Secret is valid or has not been listed yet. */
  problemOf(rule: BasicAuth): string | undefined {
    if (!this.#secrets.hasSynced(keyOf(rule))) return undefined;
    const { users, problem } = this.#usersOf(rule) ?? { problem: 'does not exist' };
    if (problem === undefined) return undefined;
    const consequence = (users?.size ?? 0) === 0 ? 'Requests get 503' : 'Some users cannot log in';
    return `${consequence} because the basic auth Secret ${keyOf(rule)} ${problem}`;
  }

  /** @param authorization the request's Authorization header */
  async authenticate(rule: BasicAuth, authorization: string): Promise<Authentication> {
    await this.#secrets.synced(keyOf(rule));
    const known = this.#usersOf(rule);
    const [decoy] = known?.users.values() ?? [];
    if (known === undefined || decoy === undefined) return 'unavailable';
    const { users, logins } = known;
    const credentials = Buffer.from(/^basic +(\S+)$/iu.exec(authorization)?.[1] ?? '', 'base64').toString('latin1');
    const colon = credentials.indexOf(':');
    const [user, password] = [credentials.slice(0, colon), credentials.slice(colon + 1)];
    if (colon === -1 || password.length > PASSWORD_BYTES_MAX) return 'rejected';
    const digest = hash('sha256', credentials, 'base64');
    const remembered = logins.get(digest);
    if (remembered !== undefined) return await remembered;
    // An unknown user's password is checked against another user's hash, so that timing does not reveal which users exist.
    const login = this.#verifier.verify(keyOf(rule), { password, hash: users.get(user) ?? decoy }).then(
      (isValid): Authentication => (isValid && users.has(user) ? 'accepted' : 'rejected'),
      (error: unknown): Authentication => {
        this.#dependencies.logger.debug({ err: error, secret: keyOf(rule) }, 'failed to check a password');
        return 'busy';
      },
    );
    logins.set(digest, login);
    const result = await login;
    const [oldest = digest] = logins.keys();
    if (result !== 'accepted') logins.delete(digest);
    else if (logins.size > LOGINS_MAX) logins.delete(oldest);
    return result;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#verifier, this.#secrets].map(async (each) => await each[Symbol.asyncDispose]()));
  }

  #usersOf(rule: BasicAuth): Users | undefined {
    const secret = this.#secrets.get(keyOf(rule));
    if (secret === undefined) return undefined;
    const parsed = getOrInsert(this.#users, secret, () => ({}));
    return (parsed[rule.format] ??= { ...parseHtpasswd(secret, rule.format), logins: new Map() });
  }
}
