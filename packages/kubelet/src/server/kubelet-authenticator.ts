import { DelegatingAuthenticator, type Client } from '@naru/client';
import { CertificateAuthority, type Clock, type DynamicTls } from '@naru/component';

/** The default of `--authentication-token-webhook-cache-ttl`. */
export const TOKEN_TTL_MS = 120_000;

export interface KubeletAuthenticatorOptions {
  readonly client: Pick<Client, 'create'>;
  readonly clock: Clock;
  readonly clientCA?: DynamicTls | undefined;
  readonly authenticateByWebhook?: boolean;
  readonly tokenTtlMs?: number;
  readonly allowsAnonymous?: boolean | undefined;
}

/** The authenticator of the kubelet API. By default, it allows anonymous requests only if there is no other way to authenticate. */
export function newKubeletAuthenticator(options: KubeletAuthenticatorOptions): DelegatingAuthenticator {
  const { client, clock, clientCA, authenticateByWebhook = false } = options;
  const trusted = { authority: clientCA && new CertificateAuthority(clientCA) };
  return new DelegatingAuthenticator({
    clock,
    trust: () => trusted,
    client: authenticateByWebhook ? client : undefined,
    tokenTtlMs: options.tokenTtlMs ?? TOKEN_TTL_MS,
    allowsAnonymous: options.allowsAnonymous ?? (clientCA === undefined && !authenticateByWebhook),
  });
}
