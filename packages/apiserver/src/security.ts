/** Builds authentication, authorization and admission from the configuration. */
import { createPublicKey } from 'node:crypto';
import {
  blameFlag,
  CertificateAuthority,
  parseServiceAccountKey,
  parseServiceAccountPublicKeys,
  UsageError,
  type Clock,
  type DynamicTls,
  type Logger,
} from '@naru/component';
import type { StoredObjects } from './cache/stored-objects.ts';
import type { AdmissionPlugin } from './registry/admission.ts';
import { createAdmissionPlugins } from './admission/admission-plugins.ts';
import type { WebhookClient } from './webhook/webhook-client.ts';
import { parseAuthenticationConfig } from './authentication/authentication-config.ts';
import type { UserInfo } from './authentication/authenticator.ts';
import { BootstrapTokenAuthenticator } from './authentication/bootstrap-token-authenticator.ts';
import {
  createAuthenticator,
  type AuthenticationOptions,
  type ClusterAuthenticator,
  type TokenAuthenticator,
} from './authentication/cluster-authenticator.ts';
import { issuerDiscovery, type IssuerDiscovery } from './authentication/issuer-discovery.ts';
import { OidcAuthenticator, type OidcOptions } from './authentication/oidc-authenticator.ts';
import { ReloadableChain } from './authentication/reloadable-chain.ts';
import { ServiceAccountTokens } from './authentication/service-account-tokens.ts';
import { parseTokenFile } from './authentication/token-file-authenticator.ts';
import { WebhookTokenAuthenticator } from './authentication/webhook-token-authenticator.ts';
import { parseAuthorizationConfig, type AuthorizerConfig } from './authorization/authorization-config.ts';
import { createAuthorizer, localModes, type ObservingAuthorizer } from './authorization/cluster-authorizer.ts';
import { WebhookAuthorizer } from './authorization/webhook-authorizer.ts';
import type { ApiserverConfig } from './config.ts';
import { followFile } from '@naru/component/configuration';
import { createReviewResources } from './registry/review-resources.ts';
import { createTokenRequest } from './registry/token-request.ts';
import type { VirtualResource, VirtualSubresource } from './registry/virtual-resource.ts';
import { loopbackCidrsOf } from './admission/loopback-addresses.ts';
import { readManifests, type StaticManifests } from './admission/static-manifests.ts';

interface SecurityOptions {
  readonly config: ApiserverConfig;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: () => number;
  readonly uuid: () => string;
}

/** Creates the authorizer and the admission plugins, which must exist before the watch caches. @throws UsageError. */
export function createAccessControl(
  options: SecurityOptions,
  webhooks: WebhookClient,
): {
  readonly authorizer: ObservingAuthorizer;
  readonly admission: readonly AdmissionPlugin[];
  /** Reloads `--authorization-config` and static admission manifests when they change, until the signal aborts. */
  readonly follow: (signal: AbortSignal) => Promise<void>;
} {
  const { config, clock, random } = options;
  const make = (authorizers: readonly AuthorizerConfig[]): Parameters<ObservingAuthorizer['use']>[0] =>
    authorizers.map((each) => (typeof each === 'string' ? each : new WebhookAuthorizer(each, options)));
  const authorizer = createAuthorizer({ modes: make(authorizersOf(config)) });
  const admission = createAdmissionPlugins({
    authorizer,
    enable: config.enableAdmissionPlugins,
    disable: config.disableAdmissionPlugins,
    config: config.admissionConfig,
    allowsPrivileged: config.allowsPrivileged,
    limitsAnonymous: config.anonymous === undefined,
    imageAdvice: config.imageAdvice,
    allowedLoopbackCidrs: loopbackCidrsOf(config),
    mountServiceAccountTokens: config.serviceAccounts.signingKey !== undefined,
    webhooks,
    clock,
    random,
  });
  const followAuthorizers = async (signal: AbortSignal): Promise<void> => {
    const file = config.authorizationConfig;
    if (file === undefined) return;
    const apply = async (text: string): Promise<void> => {
      const authorizers = await parseAuthorizationConfig(text);
      for (const mode of ['Node', 'RBAC'] as const)
        if (authorizers.includes(mode) !== file.authorizers.includes(mode))
          throw new UsageError(`--authorization-config: ${mode} cannot be added or removed by a reload`);
      authorizer.use(make(authorizers));
    };
    await followFile(file, { ...options, apply }, signal);
  };
  const follow = async (signal: AbortSignal): Promise<void> => {
    const followManifests = async (each: StaticManifests): Promise<void> =>
      await followFile(
        each.source,
        { ...options, read: readManifests, apply: async (text) => each.load(text) },
        signal,
      );
    await Promise.all([
      followAuthorizers(signal),
      ...Object.values(config.admissionConfig?.manifests ?? {}).map(followManifests),
    ]);
  };
  return { authorizer, admission, follow };
}

function authorizersOf({ authorizationConfig, ...config }: ApiserverConfig): readonly AuthorizerConfig[] {
  if (authorizationConfig !== undefined) return authorizationConfig.authorizers;
  return config.authorizationModes.flatMap((mode) => {
    if (mode === 'Webhook') return config.authorizationWebhook ?? [];
    const known = localModes.find((each) => each === mode);
    if (known === undefined) throw new UsageError(`--authorization-mode: unknown mode ${JSON.stringify(mode)}`);
    return known;
  });
}

export interface Identity {
  readonly authenticator: ClusterAuthenticator;
  readonly virtualResources: readonly VirtualResource[];
  readonly virtualSubresources: readonly VirtualSubresource[];
  /** Reloads the JWT issuers of `--authentication-config` when it changes, until the signal aborts. */
  readonly follow: (signal: AbortSignal) => Promise<void>;
  /** Builds the OIDC discovery documents; `--service-account-jwks-uri` overrides the argument. Undefined without an issuer. */
  readonly issuerDiscovery: ((jwksUri: string) => IssuerDiscovery) | undefined;
}

/** Creates the authenticator, the review APIs and TokenRequest. ServiceAccounts are looked up in `store`. @throws UsageError. */
export function createIdentity(
  options: SecurityOptions,
  authorizer: ObservingAuthorizer,
  store: StoredObjects,
): Identity {
  const { config, clock } = options;
  const { issuers, audiences, signingKey, keys, looksUp, extendsExpiration } = config.serviceAccounts;
  const signing =
    signingKey === undefined
      ? undefined
      : blameFlag('service-account-signing-key-file', () => parseServiceAccountKey(signingKey));
  const publicKeys = keys.flatMap((key) =>
    blameFlag('service-account-key-file', () => parseServiceAccountPublicKeys(key)),
  );
  const [issuer] = issuers;
  const tokens = new ServiceAccountTokens({
    issuers,
    ...(audiences.length === 0 ? {} : { audiences }),
    ...(signing === undefined ? {} : { signingKey: signing }),
    publicKeys,
    looksUp,
    store,
    clock,
    uuid: options.uuid,
  });
  const configured = new ConfiguredIssuers(options);
  configured.use(config.authenticationConfig?.jwt ?? []);
  const authenticator = createAuthenticator({
    clock,
    clientAuthority: readAuthority(config.tls?.clientCa, 'client-ca-file'),
    ...requestHeaderOf(config),
    anonymous: config.anonymous,
    ...(config.tokens === undefined ? {} : { tokens: parseTokenFile(config.tokens) }),
    ...(issuers.length === 0 ? {} : { serviceAccounts: tokens }),
    audiences: tokens.audiences,
    others: [configured, ...otherTokens(options, store, tokens.audiences)],
  });
  return {
    authenticator,
    follow: async (signal) => {
      const file = config.authenticationConfig;
      const apply = async (text: string): Promise<void> =>
        await Promise.resolve(configured.use(parseAuthenticationConfig(text, issuers).jwt));
      if (file !== undefined) await followFile(file, { ...options, apply }, signal);
    },
    virtualResources: createReviewResources({ authenticator, authorizer }),
    virtualSubresources: tokens.canSign ? [createTokenRequest({ tokens, store, extendsExpiration })] : [],
    issuerDiscovery:
      issuer === undefined
        ? undefined
        : (jwksUri) =>
            issuerDiscovery({
              issuer,
              jwksUri: config.serviceAccounts.jwksUri ?? jwksUri,
              publicKeys: [...(signing === undefined ? [] : [createPublicKey(signing)]), ...publicKeys],
            }),
  };
}

/** Authenticates ID tokens from the JWT issuers of `--authentication-config`. */
class ConfiguredIssuers implements TokenAuthenticator {
  readonly #context: { readonly clock: Clock; readonly logger: Logger };
  readonly #issuers = new ReloadableChain<OidcAuthenticator>();

  constructor(context: { readonly clock: Clock; readonly logger: Logger }) {
    this.#context = context;
  }

  use(issuers: readonly OidcOptions[]): void {
    for (const { issuerUrl, egressSelectorType } of issuers)
      if (egressSelectorType !== undefined)
        this.#context.logger.warn(
          { issuer: issuerUrl },
          'egressSelectorType has no effect: the issuer is reached directly',
        );
    this.#issuers.replace(issuers.map((each) => new OidcAuthenticator(each, this.#context)));
  }

  async authenticateToken(token: string): Promise<UserInfo | undefined> {
    return await this.#issuers.run(async (issuers) => {
      for (const issuer of issuers) {
        const user = await issuer.authenticateToken(token);
        if (user !== undefined) return user;
      }
      return undefined;
    });
  }
}

function otherTokens(
  { config, clock, logger }: SecurityOptions,
  store: StoredObjects,
  audiences: readonly string[],
): TokenAuthenticator[] {
  const { bootstrap, oidc, webhook } = config.otherTokens;
  const others: TokenAuthenticator[] = [];
  if (bootstrap) others.push(new BootstrapTokenAuthenticator(store, clock));
  if (oidc !== undefined) others.push(new OidcAuthenticator(oidc, { clock, logger }));
  if (webhook !== undefined) others.push(new WebhookTokenAuthenticator({ ...webhook, audiences }, { clock, logger }));
  return others;
}

function requestHeaderOf({ requestHeader }: ApiserverConfig): Partial<AuthenticationOptions> {
  const authority = readAuthority(requestHeader?.clientCa, 'requestheader-client-ca-file');
  return requestHeader === undefined || authority === undefined
    ? {}
    : { requestHeader: { ...requestHeader, authority } };
}

function readAuthority(ca: DynamicTls | undefined, flag: string): CertificateAuthority | undefined {
  return ca === undefined ? undefined : blameFlag(flag, () => new CertificateAuthority(ca));
}
