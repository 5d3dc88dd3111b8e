import { namespaceOf, parseTime, serviceAccounts, type KubeObject, type Pod, type Stored } from '@naru/api';
import type { Client } from '@naru/client';
import { messageOf, type Clock } from '@naru/component';
import { specOf } from '../plan/pod-spec.ts';

/** A token is renewed after this fraction of its lifetime, or after a day at most, as upstream. */
const RENEW_AFTER = 0.8;
const RENEW_MS_MAX = 24 * 3_600_000;
const DEFAULT_EXPIRATION_SECONDS = 3600;

export interface Token {
  readonly token: string;
  readonly renewAt: number;
  readonly expiresAt: number;
}

interface TokenOptions {
  readonly audience: string | undefined;
  readonly expirationSeconds: number | undefined;
}

interface TokenRequest extends KubeObject {
  spec: object;
  status?: { token?: string; expirationTimestamp?: string };
}

/** Requests pod-bound service account tokens with TokenRequest, caches them, and renews them before they expire. */
export class ServiceAccountTokens {
  readonly #client: Client;
  readonly #clock: Clock;
  readonly #tokens = new Map<string, Token>();

  constructor(options: { readonly client: Client; readonly clock: Clock }) {
    this.#client = options.client;
    this.#clock = options.clock;
  }

  async token(pod: Stored<Pod>, options: TokenOptions): Promise<string> {
    return (await this.issue(pod, options)).token;
  }

  async issue(pod: Stored<Pod>, options: TokenOptions): Promise<Token> {
    const { name, uid } = pod.metadata;
    const namespace = namespaceOf(pod);
    const expirationSeconds = options.expirationSeconds ?? DEFAULT_EXPIRATION_SECONDS;
    const key = `${uid}/${options.audience ?? ''}/${expirationSeconds}`;
    const known = this.#tokens.get(key);
    const now = this.#clock.now();
    if (known !== undefined && now < known.renewAt) return known;
    const account = specOf(pod).serviceAccountName ?? 'default';
    const body: TokenRequest = {
      apiVersion: 'authentication.k8s.io/v1',
      kind: 'TokenRequest',
      metadata: {},
      spec: {
        audiences: options.audience === undefined || options.audience === '' ? [] : [options.audience],
        expirationSeconds,
        boundObjectRef: { apiVersion: 'v1', kind: 'Pod', name, uid },
      },
    };
    try {
      const answer = (await this.#client.createSubresource(serviceAccounts, account, 'token', body, {
        namespace,
      })) as TokenRequest;
      const { token = '', expirationTimestamp } = answer.status ?? {};
      const expiresAt = parseTime(expirationTimestamp);
      const lifeMs = Number.isNaN(expiresAt) ? expirationSeconds * 1000 : expiresAt - now;
      const renewAt = now + Math.min(lifeMs * RENEW_AFTER, RENEW_MS_MAX);
      const issued = { token, renewAt, expiresAt: now + lifeMs };
      this.#tokens.set(key, issued);
      return issued;
    } catch (error) {
      // If renewal fails, keep using the cached token until it expires.
      if (known !== undefined && now < known.expiresAt) return known;
      throw new Error(`failed to fetch token: ${messageOf(error)}`, { cause: error });
    }
  }

  /** The earliest renewal time among a pod's tokens. */
  renewAt(podUid: string): number | undefined {
    const times = [...this.#tokens].filter(([key]) => key.startsWith(`${podUid}/`)).map(([, { renewAt }]) => renewAt);
    return times.length === 0 ? undefined : Math.min(...times);
  }

  forget(podUid: string): void {
    for (const key of this.#tokens.keys()) if (key.startsWith(`${podUid}/`)) this.#tokens.delete(key);
  }
}
