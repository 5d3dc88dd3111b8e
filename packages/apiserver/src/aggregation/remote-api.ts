/** The client for one group version of an extension API server. It fetches the discovery and OpenAPI documents. */
import { isConditionTrue, type APIService } from '@naru/api';
import { RenewedConnections, responseText, timeoutSignal, type DynamicTls } from '@naru/component';
import type { Agent, buildConnector } from 'undici';
import type { UserInfo } from '../authentication/authenticator.ts';
import { aggregatedResources, type LegacyResource } from './aggregated-resources.ts';
import { remoteServiceOf, type GroupVersion } from './api-services.ts';
import { aggregatorUser, connectorOf, newAgent, userHeaders } from './remote-client.ts';
import { originOf, type ServiceResolver } from '../webhook/service-resolver.ts';

/** Timeout for fetching a discovery or OpenAPI document. */
const DOCUMENT_TIMEOUT_MS = 10_000;
/** Maximum size of a discovery or OpenAPI document. */
const DOCUMENT_BYTES_MAX = 16 * 1024 * 1024;

export interface RemoteOpenApi {
  /** The group version's entry in the `/openapi/v3` index, if any. */
  readonly openApiV3: { readonly serverRelativeURL: string } | undefined;
  /** The server's whole `/openapi/v2` document, if any. */
  readonly openApiV2: Readonly<Record<string, unknown>> | undefined;
}

interface RemoteApiOptions {
  readonly apiService: APIService;
  /** Client certificate presented to extension API servers (`--proxy-client-cert-file`, `--proxy-client-key-file`). */
  readonly certificate: DynamicTls;
  readonly resolver: ServiceResolver;
  readonly now: () => number;
}

export class RemoteApi {
  /** The latest version of the APIService. Its spec never changes: a new spec gets a new RemoteApi. */
  apiService: APIService;
  readonly groupVersion: GroupVersion;
  readonly #options: RemoteApiOptions;
  readonly #connections: RenewedConnections<Agent>;

  constructor(options: RemoteApiOptions) {
    this.#options = options;
    this.apiService = options.apiService;
    const { group = '', version = '' } = options.apiService.spec ?? {};
    this.groupVersion = { group, version };
    const { apiService, certificate, now } = options;
    this.#connections = new RenewedConnections(certificate, (own) => newAgent(connectorOf(apiService, own, now)));
  }

  get agent(): Agent {
    return this.#connections.current;
  }

  get connect(): buildConnector.connector {
    const { apiService, certificate, now } = this.#options;
    return connectorOf(apiService, certificate.current, now);
  }

  get isAvailable(): boolean {
    return isConditionTrue(this.apiService.status?.conditions, 'Available');
  }

  get path(): string {
    const { group, version } = this.groupVersion;
    return group === '' ? `/api/${version}` : `/apis/${group}/${version}`;
  }

  /** Resolves the Service to an HTTPS origin. @throws StatusError. */
  origin(): string {
    const service = remoteServiceOf(this.apiService);
    if (service === undefined) throw new Error('the APIService has no service');
    return originOf(this.#options.resolver.resolve(service));
  }

  /** Fetches a JSON document from the extension API server. Returns undefined on 404 or 406. @throws Error. */
  async document(
    path: string,
    options: { readonly accept?: string; readonly user?: UserInfo } = {},
  ): Promise<Record<string, unknown> | undefined> {
    const { accept = 'application/json', user = aggregatorUser } = options;
    using signal = timeoutSignal(DOCUMENT_TIMEOUT_MS);
    const answer = await this.agent.request({
      origin: this.origin(),
      path,
      method: 'GET',
      headers: { accept, ...userHeaders(user) },
      signal,
    });
    const text = await responseText(
      answer.body,
      DOCUMENT_BYTES_MAX,
      `${path} is larger than ${DOCUMENT_BYTES_MAX} bytes`,
    );
    if (answer.statusCode === 404 || answer.statusCode === 406) return undefined;
    if (answer.statusCode !== 200) throw new Error(`${path} returned status ${answer.statusCode}`);
    return JSON.parse(text) as Record<string, unknown>;
  }

  /** Fetches the resources, in aggregated discovery format. @throws Error. */
  async resources(): Promise<readonly object[]> {
    const list = await this.document(this.path);
    if (list === undefined) throw new Error(`${this.path} was not found`);
    return aggregatedResources((list['resources'] ?? []) as LegacyResource[], this.groupVersion);
  }

  /** Fetches the OpenAPI documents, which are optional. */
  async openApi(): Promise<RemoteOpenApi> {
    const v3 = await this.document('/openapi/v3').catch(() => undefined);
    const paths = (v3?.['paths'] ?? {}) as Record<string, { serverRelativeURL?: string }>;
    const { serverRelativeURL } = paths[this.path.slice(1)] ?? {};
    const openApiV2 = await this.document('/openapi/v2').catch(() => undefined);
    return { openApiV3: serverRelativeURL === undefined ? undefined : { serverRelativeURL }, openApiV2 };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#connections[Symbol.asyncDispose]();
  }
}
