import { configMaps, type ConfigMap } from '@naru/api';
import { CertificateAuthority, DynamicTls, type Logger } from '@naru/component';
import type { ClientTrust, FrontProxy } from './delegating-authenticator.ts';
import type { InformerFactory } from './informer.ts';

/** The ConfigMap in which API servers publish their client CAs and front proxy settings. */
const published = { namespace: 'kube-system', name: 'extension-apiserver-authentication' } as const;

export interface ClientTrustOptions {
  /** Its `ca` verifies client certificates. Default: the API server's client CA. */
  readonly clientCA?: DynamicTls | undefined;
  /** Its `ca` verifies front proxies, which use the standard headers. Default: the API server's front proxy settings. */
  readonly frontProxyCA?: DynamicTls | undefined;
  /** With `frontProxyCA`, the common names that a front proxy may have; empty allows any. */
  readonly frontProxyNames: readonly string[];
}

/** The CAs that a component's server trusts: those of its flags, or else those that the API server publishes. */
export class ClientTrustStore {
  /** Its `ca` has all trusted CAs, for the TLS handshake. */
  readonly bundle = new DynamicTls({});
  readonly #options: ClientTrustOptions;
  #data: NonNullable<ConfigMap['data']> = {};
  #current: ClientTrust = {};

  constructor(options: ClientTrustOptions) {
    this.#options = options;
    this.#update(this.#data);
    for (const each of [options.clientCA, options.frontProxyCA]) each?.onChange(() => this.#update(this.#data));
  }

  get current(): ClientTrust {
    return this.#current;
  }

  /** Watches the API server's ConfigMap. While it is invalid, the previous settings stay in effect. */
  follow(informers: InformerFactory, logger: Logger): void {
    if (this.#options.clientCA !== undefined && this.#options.frontProxyCA !== undefined) return;
    const apply = ({ data = {} }: ConfigMap): void => {
      try {
        this.#update(data);
      } catch (error) {
        logger.warn({ err: error, ...published }, 'ignoring an invalid ConfigMap');
      }
    };
    informers
      .informer(configMaps, { namespace: published.namespace, fieldSelector: `metadata.name=${published.name}` })
      .addHandlers({ added: apply, updated: apply });
  }

  #update(data: NonNullable<ConfigMap['data']>): void {
    const { clientCA, frontProxyCA, frontProxyNames } = this.#options;
    const clientPem = clientCA?.current.ca ?? data['client-ca-file'] ?? '';
    const proxyPem = frontProxyCA?.current.ca ?? data['requestheader-client-ca-file'] ?? '';
    const settings = frontProxyCA === undefined ? publishedSettings(data) : standardSettings(frontProxyNames);
    const current = {
      authority: clientPem === '' ? undefined : authorityOf(clientPem),
      frontProxy: proxyPem === '' ? undefined : { authority: authorityOf(proxyPem), ...settings },
    };
    const ca = `${clientPem}\n${proxyPem}`.trim();
    this.bundle.use(ca === '' ? {} : { ca });
    this.#data = data;
    this.#current = current;
  }
}

function authorityOf(ca: string): CertificateAuthority {
  return new CertificateAuthority(new DynamicTls({ ca }));
}

function standardSettings(allowedNames: readonly string[]): Omit<FrontProxy, 'authority'> {
  return {
    allowedNames,
    usernameHeaders: ['x-remote-user'],
    groupHeaders: ['x-remote-group'],
    extraHeaderPrefixes: ['x-remote-extra-'],
  };
}

function publishedSettings(data: NonNullable<ConfigMap['data']>): Omit<FrontProxy, 'authority'> {
  const list = (key: string): string[] =>
    ((JSON.parse(data[`requestheader-${key}`] || '[]') as unknown[] | null) ?? []).map(String);
  const headers = (key: string): string[] => list(key).map((each) => each.toLowerCase());
  return {
    allowedNames: list('allowed-names'),
    usernameHeaders: headers('username-headers'),
    groupHeaders: headers('group-headers'),
    extraHeaderPrefixes: headers('extra-headers-prefix'),
  };
}
