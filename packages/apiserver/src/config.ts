/** The options of the API server. `toOptions` in flags.ts builds them from flags. */
import type { Addon } from '@naru/api';
import { DynamicTls, type Connect, type HostPort, type TlsMaterial, type TlsPolicy } from '@naru/component';
import type { AdmissionConfig } from './admission/admission-config.ts';
import type { AuditLogOptions } from './audit/audit-log.ts';
import type { AuditPolicy } from './audit/audit-policy.ts';
import type { AuthenticationConfig } from './authentication/authentication-config.ts';
import type { TokenConfig } from './authentication/token-flags.ts';
import type { AuthorizationConfig } from './authorization/authorization-config.ts';
import type { WebhookAuthorizerOptions } from './authorization/webhook-authorizer.ts';
import type { LargeObjectOptions } from './registry/resource-stack.ts';
import type { Encryption } from './storage/encryption/encryption-config.ts';

/** Gates that are off by default in Kubernetes, but guard fields that stored objects may have. */
export const defaultEnabledGates: readonly string[] = ['ContainerStopSignals'];

/** `Tls` is the form of certificates, keys and CA bundles. Other credentials are text. */
export interface ApiserverConfig<Tls = DynamicTls> {
  readonly etcdServers: readonly string[];
  /** A file of URLs that replaces `etcdServers` while it exists. */
  readonly etcdServersFile?: string | undefined;
  /** The cluster ID of the only store to use. */
  readonly etcdClusterId?: bigint | undefined;
  readonly etcdTls: Tls | undefined;
  /** Opens the connections to a store in the same thread. Default: TCP to `etcdServers`. */
  readonly etcdConnect?: Connect | undefined;
  readonly etcdPrefix: string;
  /** Encryption at rest (`--encryption-provider-config`). */
  readonly encryption: Encryption | undefined;
  readonly compactionIntervalMs: number;
  /** Limits the total size of the stored objects. Default: no budget. */
  readonly memoryBudgetBytes?: number | undefined;
  /** Limits the memory that all slow clients together hold. Default: a share of the machine's. */
  readonly backlogBytesMax?: number | undefined;
  /** Default: all objects stay in memory. */
  readonly largeObjects?: LargeObjectOptions | undefined;
  readonly eventTtlMs: number;
  /** Feature gates whose fields are kept. Default: `defaultEnabledGates`. */
  readonly enabledGates?: readonly string[];
  /** IP addresses to listen on; at least one. */
  readonly bindAddresses: readonly string[];
  readonly port: number;
  /** Serves this server's metrics and health checks without TLS or authentication. Default: none. */
  readonly metricsAddress?: HostPort | undefined;
  readonly advertiseAddress: string;
  /** The serving certificate and the CAs of client certificates; undefined serves plain HTTP. */
  readonly tls: { readonly certificate: Tls; readonly clientCa?: Tls | undefined } | undefined;
  readonly tlsPolicy?: TlsPolicy | undefined;
  /** Static bearer tokens, as CSV lines: `token,user,uid,"group1,group2"`. */
  readonly tokens: string | undefined;
  /** Whether anonymous requests are allowed, or the paths that allow them. Default: health, version and cluster-info. */
  readonly anonymous: boolean | readonly string[] | undefined;
  readonly authenticationConfig: AuthenticationConfig | undefined;
  /** Front proxy authentication; undefined disables it. */
  readonly requestHeader:
    | {
        readonly clientCa: Tls;
        readonly allowedNames: readonly string[];
        readonly usernameHeaders: readonly string[];
        readonly uidHeaders: readonly string[];
        readonly groupHeaders: readonly string[];
        readonly extraHeadersPrefix: readonly string[];
      }
    | undefined;
  /** Bootstrap token, OIDC and webhook token authentication. */
  readonly otherTokens: TokenConfig;
  readonly authorizationModes: readonly string[];
  readonly authorizationWebhook: WebhookAuthorizerOptions | undefined;
  /** If set, replaces `authorizationModes` and `authorizationWebhook`. */
  readonly authorizationConfig: AuthorizationConfig | undefined;
  readonly enableAdmissionPlugins: readonly string[];
  readonly disableAdmissionPlugins: readonly string[];
  readonly admissionConfig: AdmissionConfig | undefined;
  /** Whether containers may be privileged. Default: true. */
  readonly allowsPrivileged?: boolean;
  /** How to get nodes that run images, for the warnings about the process runtime. */
  readonly imageAdvice?: string | undefined;
  readonly serviceClusterIpRange: string;
  /** Loopback ranges that endpoints may use. If empty, they derive from `serviceClusterIpRange`. */
  readonly allowedLoopbackCidrs?: readonly string[];
  readonly serviceNodePortRange: string;
  readonly serviceNodePortPreferredRange?: string | undefined;
  readonly serviceAccounts: {
    readonly issuers: readonly string[];
    readonly audiences: readonly string[];
    readonly signingKey: string | undefined;
    readonly keys: readonly string[];
    readonly jwksUri: string | undefined;
    /** Whether a legacy token needs its Secret. Default: true. */
    readonly looksUp?: boolean;
    /** Whether the tokens that are injected into pods are valid for a year. Default: true. */
    readonly extendsExpiration?: boolean;
  };
  readonly kubelet: {
    readonly tls: Tls;
    readonly addressTypes: readonly string[];
    readonly connectTimeoutMs: number;
  };
  /** The client certificate for extension API servers, and whether Services are reached at their endpoints. */
  readonly aggregator: {
    readonly certificate?: Tls | undefined;
    readonly endpointRouting: boolean;
    /** Returns the address at which an endpoint of a webhook or an extension API server really listens. Default: its own. */
    readonly redirect?: ((endpoint: HostPort) => HostPort) | undefined;
  };
  /** Audit policy and log; undefined disables auditing. */
  readonly audit: { readonly policy: AuditPolicy; readonly log: Omit<AuditLogOptions, 'clock' | 'logger'> } | undefined;
  /** The add-ons whose roles and bindings are not created. */
  readonly disabledAddons?: readonly Addon[] | undefined;
  /** Enables API Priority and Fairness. Without it, the two in-flight limits apply separately. */
  readonly priorityAndFairness: boolean;
  readonly maxRequestsInflight: number;
  readonly maxMutatingRequestsInflight: number;
  /** 0 or undefined selects the default. */
  readonly http2MaxStreamsPerConnection?: number;
  readonly disableHttp2Serving?: boolean;
  readonly minRequestTimeoutMs: number;
  readonly requestTimeoutMs: number;
  /** Listens only once the API can be served. Default: listens at once, and holds API requests until then. */
  readonly listenWhenReady?: boolean;
  readonly shutdownDelayMs: number;
  readonly reconcilesEndpoints: boolean;
  /** Further checks of /healthz and /readyz, by name. A check fails by throwing. */
  readonly healthChecks?: ReadonlyMap<string, () => void>;
}

/** The options of `start`. TLS credentials are PEM text, or a `DynamicTls`, whose files the server reloads. */
export type ApiserverStartOptions = ApiserverConfig<TlsMaterial | DynamicTls>;

/** Wraps every TLS credential that was given as PEM text. */
export function withDynamicTls(options: ApiserverStartOptions): ApiserverConfig {
  const { etcdTls, tls, requestHeader, kubelet, aggregator } = options;
  return {
    ...options,
    etcdTls: etcdTls && DynamicTls.of(etcdTls),
    tls: tls && { certificate: DynamicTls.of(tls.certificate), clientCa: tls.clientCa && DynamicTls.of(tls.clientCa) },
    requestHeader: requestHeader && { ...requestHeader, clientCa: DynamicTls.of(requestHeader.clientCa) },
    kubelet: { ...kubelet, tls: DynamicTls.of(kubelet.tls) },
    aggregator: { ...aggregator, certificate: aggregator.certificate && DynamicTls.of(aggregator.certificate) },
  };
}

/** All TLS credentials of a configuration. */
export function tlsCredentialsOf({ etcdTls, tls, requestHeader, kubelet, aggregator }: ApiserverConfig): DynamicTls[] {
  const all = [etcdTls, tls?.certificate, tls?.clientCa, requestHeader?.clientCa, kubelet.tls, aggregator.certificate];
  return all.filter((each) => each !== undefined);
}
