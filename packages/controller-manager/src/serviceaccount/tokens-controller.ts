import type { KeyObject } from 'node:crypto';
import {
  generateName,
  isNotFound,
  keyOf,
  secrets,
  secretTypes,
  serviceAccounts,
  splitKey,
  wellKnownAnnotations,
  type Secret,
  type ServiceAccount,
} from '@naru/api';
import { unlessGone } from '@naru/client';
import { issueJwt } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { isNamespaceTerminating } from '../namespace/terminating.ts';
import { deleteByUid } from '../writes.ts';
import { ACCOUNT_UID, isTokenOf, newTokenSecret, planTokenSecret, withToken } from './plan/token.ts';

/**
 * Populates Secrets of type kubernetes.io/service-account-token, and deletes those whose ServiceAccount is gone. A deleted
 * one is removed from its ServiceAccount's `secrets`. If the feature gate LegacyServiceAccountTokenNoAutoGeneration is off,
 * also creates one for each ServiceAccount.
 */
export class TokensController extends KeyedLoop {
  readonly #key: KeyObject;
  readonly #accounts = this.context.informers.informer(serviceAccounts);
  readonly #secrets = this.context.informers.informer(secrets, {
    fieldSelector: `type=${secretTypes.serviceAccountToken}`,
  });

  constructor(context: ControllerContext, key: KeyObject) {
    const { options } = context;
    const workers = options.concurrentSyncs.serviceAccount;
    super(context, { name: 'serviceaccount_tokens_secret', workers });
    this.#key = key;
    const accounts = this.addQueue(
      { name: 'serviceaccount_tokens_service', workers },
      async (key, signal) => await this.#reconcileAccount(key, signal),
    );
    const references = this.addQueue(
      { name: 'serviceaccount-token-reference', workers },
      async (key, signal) => await this.#reconcileReference(key, signal),
    );
    const deleted = ({ metadata: { namespace, name, annotations = {} } }: Secret): void => {
      const accountName = annotations[wellKnownAnnotations.serviceAccountName] ?? '';
      const accountUid = annotations[ACCOUNT_UID] ?? '';
      if (accountName !== '') references.queue.add(JSON.stringify([namespace, name, accountName, accountUid]));
    };
    const changed = (secret: Secret): void => this.queue.add(keyOf(secret));
    this.#secrets.addHandlers({ added: changed, updated: changed, deleted });
    const accountChanged = (account: ServiceAccount): void => {
      for (const secret of this.#secrets.list(account.metadata.namespace))
        if (secret.metadata.annotations?.[wellKnownAnnotations.serviceAccountName] === account.metadata.name)
          changed(secret);
      if (options.legacyServiceAccountTokens) accounts.queue.add(keyOf(account));
    };
    this.#accounts.addHandlers({ added: accountChanged, updated: accountChanged, deleted: accountChanged });
    const enqueueAll = (): void => {
      for (const secret of this.#secrets.list()) changed(secret);
    };
    if (options.rootCa !== undefined) this.disposables.defer(options.rootCa.onChange(enqueueAll));
  }

  protected async reconcile(key: string, signal: AbortSignal): Promise<void> {
    const { client, options } = this.context;
    const { namespace, name } = splitKey(key);
    const secret = this.#secrets.get(namespace, name);
    if (secret === undefined || secret.metadata.deletionTimestamp !== undefined) return;
    const accountName = secret.metadata.annotations?.[wellKnownAnnotations.serviceAccountName] ?? '';
    let account = this.#accounts.get(namespace, accountName);
    // Confirm a cache miss with the API server: the ServiceAccount may have just been created.
    account ??= await unlessGone(client.get(serviceAccounts, accountName, { namespace, signal }));
    const plan = planTokenSecret(secret, account, options.rootCa?.current.ca);
    if (plan.type === 'delete') await deleteByUid(client, secrets, secret, signal);
    else if (plan.type === 'fill') {
      const { claims } = plan;
      const filled = claims === undefined ? plan.secret : withToken(plan.secret, await this.#sign(claims));
      await unlessGone(client.update(secrets, filled, { signal }));
    }
  }

  async #sign(claims: Parameters<typeof issueJwt>[0]): Promise<string> {
    using _ = this.context.clock.virtual?.begin({ description: 'signing of a ServiceAccount token' });
    return await issueJwt(claims, this.#key);
  }

  /**
   * Removes the reference to a deleted token Secret. The key names the ServiceAccount, because a reference to a missing Secret does
   * not show whether that was a token.
   */
  async #reconcileReference(key: string, signal: AbortSignal): Promise<void> {
    const { client } = this.context;
    const [namespace, name, accountName, accountUid] = JSON.parse(key) as [string, string, string, string];
    if (this.#secrets.get(namespace, name) !== undefined) return;
    const account = await unlessGone(client.get(serviceAccounts, accountName, { namespace, signal }));
    if (account === undefined || (accountUid !== '' && accountUid !== account.metadata.uid)) return;
    const references = account.secrets ?? [];
    const others = references.filter((each) => each.name !== name);
    if (others.length < references.length)
      await unlessGone(client.update(serviceAccounts, { ...account, secrets: others }, { signal }));
  }

  /** Ensures that the ServiceAccount has a token Secret and lists it in `secrets`. */
  async #reconcileAccount(key: string, signal: AbortSignal): Promise<void> {
    const { client, random } = this.context;
    const { namespace, name } = splitKey(key);
    const account = this.#accounts.get(namespace, name);
    if (account === undefined || account.metadata.deletionTimestamp !== undefined) return;
    const own = this.#secrets.list(namespace).filter((secret) => isTokenOf(secret, account));
    const referred = (account.secrets ?? []).map((each) => each.name);
    if (own.some((secret) => referred.includes(secret.metadata.name))) return;
    try {
      let secretName = own[0]?.metadata.name;
      if (secretName === undefined) {
        secretName = generateName(`${name}-token-`, random);
        await client.create(secrets, newTokenSecret(account, secretName), { signal });
      }
      const references = [...(account.secrets ?? []), { name: secretName }];
      await client.update(serviceAccounts, { ...account, secrets: references }, { signal });
    } catch (error) {
      if (!isNotFound(error) && !isNamespaceTerminating(error)) throw error;
    }
  }
}
