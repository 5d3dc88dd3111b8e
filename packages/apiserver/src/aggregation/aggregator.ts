/**
 * The aggregation layer (k8s.io/kube-aggregator). It watches APIServices, maintains their Available condition, and proxies
 * requests for their group versions to extension API servers.
 */
import { pipeline } from 'node:stream/promises';
import {
  apiServices,
  customResourceDefinitions,
  endpointSlices,
  equalJson,
  formatTime,
  isConflict,
  isNotFound,
  namespaceOf,
  services,
  setCondition,
  wellKnownLabels,
  type APIService,
  type CustomResourceDefinition,
  type UnstructuredObject,
} from '@naru/api';
import {
  DynamicTls,
  realTime,
  WorkQueue,
  WorkQueueMetrics,
  type Clock,
  type Logger,
  type Registry,
} from '@naru/component';
import type { HttpRequest, HttpResponse } from '@naru/component/http2';
import type { Dispatcher } from 'undici';
import type { UserInfo } from '../authentication/authenticator.ts';
import type { ObjectChange, ObjectObserver } from '../cache/object-observer.ts';
import type { ResourceStack } from '../registry/resource-stack.ts';
import { loopbackContext } from '../request/request-context.ts';
import {
  forwardedResponseHeaders,
  forwardedBody,
  forwardedHeaders,
  type ForwardOptions,
} from '../server/proxy/forwarded-headers.ts';
import { UpgradeTunnels } from '../server/proxy/upgrade-tunnels.ts';
import { reasonOf } from '../webhook/webhook-client.ts';
import { apiServiceName, remoteServiceOf } from './api-services.ts';
import { AutoRegistration } from './auto-registration.ts';
import { availabilityOf } from './availability.ts';
import { AvailabilityMetrics } from './availability-metrics.ts';
import type { RemoteGroupVersion } from '../server/handlers/merged-documents.ts';
import { RemoteApi, type RemoteOpenApi } from './remote-api.ts';
import { userHeaders } from './remote-client.ts';
import type { ServiceResolver } from '../webhook/service-resolver.ts';

/** Interval between availability and discovery checks of each extension API server. */
const RESYNC_MS = 30_000;
const RETRY = { baseDelayMs: 5, maxDelayMs: 30_000 } as const;
const CONNECT_TIMEOUT_MS = 30_000;

interface AggregatorOptions extends Pick<ForwardOptions, 'isIdentityHeader'> {
  readonly stack: ResourceStack;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly registry: Registry;
  readonly certificate: DynamicTls;
  readonly resolver: ServiceResolver;
  /** Called when the discovery and OpenAPI documents must be rebuilt. */
  readonly onChange: () => void;
}

interface ForwardedRequest {
  readonly raw: HttpRequest;
  readonly response: HttpResponse;
  readonly user: UserInfo;
  /** Called if the request is refused because its APIService is unavailable. */
  readonly onUnavailable: () => void;
}

interface Remote {
  readonly api: RemoteApi;
  resources: readonly object[];
  openApi?: RemoteOpenApi;
  /** Whether the last discovery attempt succeeded. Otherwise `resources` is stale. */
  isCurrent: boolean;
  /** The message of the failed discovery check that this server last wrote; undefined once a check has another result. */
  reportedFailure?: string | undefined;
}

/** The condition may be the report of another API server, which cannot reach what this one can. */
const isUsable = ({ api, isCurrent }: Remote): boolean => api.isAvailable || isCurrent;

const groupVersionPath = /^\/apis\/(?<group>[^/?]+)\/(?<version>[^/?]+)(?:[/?]|$)/u;

export class Aggregator {
  readonly #options: AggregatorOptions;
  readonly #registration: AutoRegistration;
  readonly #availability: AvailabilityMetrics;
  readonly #queue: WorkQueue<string>;
  /** Extension API servers by APIService name. */
  readonly #remotes = new Map<string, Remote>();
  readonly #tunnels = new UpgradeTunnels({ tls: new DynamicTls({}), connectTimeoutMs: CONNECT_TIMEOUT_MS });

  constructor(options: AggregatorOptions) {
    this.#options = options;
    const { clock, registry } = options;
    this.#registration = new AutoRegistration(options);
    this.#availability = new AvailabilityMetrics(registry);
    const metrics = new WorkQueueMetrics({ registry, name: 'RemoteAvailabilityController', clock });
    this.#queue = new WorkQueue({ clock, metrics, ...RETRY });
  }

  static readonly observed: ObjectObserver['resources'] = [
    apiServices,
    services,
    endpointSlices,
    customResourceDefinitions,
  ];

  observe({ type, resource, object }: ObjectChange): void {
    const { name, labels } = object.metadata;
    const namespace = namespaceOf(object);
    switch (resource.resource) {
      case 'apiservices':
        this.#updateRemote(name, type === 'DELETED' ? undefined : object);
        this.#registration.enqueue(name);
        this.#queue.add(name);
        return;
      case 'customresourcedefinitions': {
        const { group, versions } = (object as CustomResourceDefinition).spec;
        for (const version of versions) this.#registration.enqueue(apiServiceName({ group, version: version.name }));
        return;
      }
      case 'services':
        this.#serviceChanged(namespace, name);
        return;
      default:
        if (this.#remotes.size > 0) this.#serviceChanged(namespace, labels?.[wellKnownLabels.serviceName] ?? '');
    }
  }

  #serviceChanged(namespace: string, name: string): void {
    for (const [key, { api }] of this.#remotes) {
      const service = remoteServiceOf(api.apiService);
      if (service?.namespace === namespace && service.name === name) this.#queue.add(key);
    }
  }

  #updateRemote(name: string, apiService: APIService | undefined): void {
    const before = this.#remotes.get(name);
    if (apiService === undefined || remoteServiceOf(apiService) === undefined) {
      if (before === undefined) return;
      this.#remotes.delete(name);
      void before.api[Symbol.asyncDispose]();
    } else if (before !== undefined && equalJson(before.api.apiService.spec, apiService.spec)) {
      before.api.apiService = apiService;
    } else {
      const { certificate, resolver } = this.#options;
      const api = new RemoteApi({ apiService, certificate, resolver, now: () => realTime(this.#options.clock).now() });
      this.#remotes.set(name, { api, resources: [], isCurrent: false });
      void before?.api[Symbol.asyncDispose]();
    }
    this.#options.onChange();
  }

  /** Runs auto-registration and the availability checks until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const resync = async (): Promise<void> => {
      while (!signal.aborted) {
        for (const name of this.#remotes.keys()) this.#queue.add(name);
        await this.#options.clock.sleep(RESYNC_MS, { signal }).catch(() => undefined);
      }
    };
    const workers = this.#queue.run(
      {
        workers: 5,
        reconcile: async (name) => await this.#reconcile(name),
        failed: (name, error) =>
          this.#options.logger.debug({ err: error, name }, 'extension API server is unavailable'),
      },
      signal,
    );
    await Promise.all([this.#registration.run(signal), workers, resync()]);
    await Promise.all([...this.#remotes.values()].map(async ({ api }) => await api[Symbol.asyncDispose]()));
  }

  /**
   * Updates an APIService's Available condition and discovery data. @throws Error if discovery fails, so that the queue retries.
   */
  async #reconcile(name: string): Promise<void> {
    const { stack, certificate, resolver } = this.#options;
    const apiService = stack.caches.get(apiServices, '', name);
    if (apiService === undefined) {
      this.#availability.forget(name);
      return;
    }
    const available = await availabilityOf(apiService, { store: stack.caches, certificate, resolver });
    this.#availability.checked(name, available);
    const remote = this.#remotes.get(name);
    // A client that sees the condition expects the resources in discovery. OpenAPI can be slow, and comes last.
    const failure = remote && (await this.#discover(remote, available.status === 'True'));
    const failedCheck = available.reason === 'FailedDiscoveryCheck' ? available.message : undefined;
    if (failedCheck === undefined || !this.#isOverruled(name)) {
      const isWritten = await this.#writeCondition(name, available);
      if (remote !== undefined && (isWritten || failedCheck === undefined)) remote.reportedFailure = failedCheck;
    }
    if (remote === undefined) return;
    if (failedCheck !== undefined) throw new Error(failedCheck);
    if (failure !== undefined) throw failure;
    if (remote.isCurrent) this.#update(remote, { openApi: await remote.api.openApi() });
  }

  /** @returns the error if the resources of an available server cannot be fetched */
  async #discover(remote: Remote, isAvailable: boolean): Promise<unknown> {
    try {
      this.#update(
        remote,
        isAvailable ? { resources: await remote.api.resources(), isCurrent: true } : { isCurrent: false },
      );
      return undefined;
    } catch (error) {
      this.#update(remote, { isCurrent: false });
      return error;
    }
  }

  #update(remote: Remote, change: Partial<Pick<Remote, 'resources' | 'openApi' | 'isCurrent'>>): void {
    const before = [remote.resources, remote.openApi, remote.isCurrent];
    Object.assign(remote, change);
    if (!equalJson(before, [remote.resources, remote.openApi, remote.isCurrent])) this.#options.onChange();
  }

  /**
   * Whether another API server has replaced this one's report of a failed discovery check. Servers on different machines can get
   * different results, and would overwrite each other for ever if this one insisted.
   */
  #isOverruled(name: string): boolean {
    const reported = this.#remotes.get(name)?.reportedFailure;
    const { conditions = [] } = this.#options.stack.caches.get(apiServices, '', name)?.status ?? {};
    const stored = conditions.find(({ type }) => type === 'Available');
    return reported !== undefined && stored !== undefined && stored.message !== reported;
  }

  /** @returns whether the APIService has the condition now */
  async #writeCondition(name: string, available: Awaited<ReturnType<typeof availabilityOf>>): Promise<boolean> {
    const { stack, clock } = this.#options;
    const registry = stack.registryOf(apiServices);
    if (registry === undefined) return false;
    const now = clock.now();
    const withCondition = (old: UnstructuredObject): UnstructuredObject => {
      const { status } = old as unknown as APIService;
      const conditions = setCondition(status?.conditions, { type: 'Available', ...available }, formatTime(now));
      return { ...old, status: { ...status, conditions } };
    };
    const current = stack.caches.get(apiServices, '', name) as unknown as UnstructuredObject | undefined;
    if (current === undefined || equalJson(withCondition(current), current)) return current !== undefined;
    try {
      await registry.update(name, 'status', withCondition, loopbackContext('', now, 'status'));
      return true;
    } catch (error) {
      if (!isNotFound(error) && !isConflict(error)) throw error;
      return false;
    }
  }

  /** Returns the extension API server that serves a path, or undefined if the path is served locally. */
  #remoteOf(path: string): Remote | undefined {
    if (this.#remotes.size === 0) return undefined;
    const { group = '', version = '' } = groupVersionPath.exec(path)?.groups ?? {};
    return group === '' ? undefined : this.#remotes.get(apiServiceName({ group, version }));
  }

  serves(path: string): boolean {
    return this.#remoteOf(path) !== undefined;
  }

  /** Proxies a request for which `serves` returned true. Errors are written as plain text, as upstream. */
  async forward(path: string, { raw, response, user, onUnavailable }: ForwardedRequest): Promise<void> {
    const remote = this.#remoteOf(path);
    let origin: string;
    try {
      if (remote === undefined || !isUsable(remote)) throw new Error('service unavailable');
      origin = remote.api.origin();
    } catch {
      onUnavailable();
      refuse(response, 503, 'service unavailable');
      return;
    }
    const headers = { ...forwardedHeaders(raw, this.#options), ...userHeaders(user) };
    const { url = '', method = 'GET' } = raw;
    if (raw.headers.upgrade !== undefined) {
      const refusal = await this.#tunnels.join(`${origin}${url}`, raw, response, {
        headers,
        connect: remote.api.connect,
      });
      if (refusal !== undefined) refuse(response, refusal.code, refusal.text);
      return;
    }
    const abort = new AbortController();
    response.once('close', () => abort.abort());
    let answer: Dispatcher.ResponseData;
    try {
      const request = { origin, path: url, method, headers, body: forwardedBody(raw), signal: abort.signal };
      answer = await remote.api.agent.request(request);
    } catch (error) {
      refuse(response, 503, `error trying to reach service: ${reasonOf(error)}`);
      return;
    }
    if (answer.statusCode >= 300 && answer.statusCode < 400 && answer.headers['location'] !== undefined) {
      answer.body.on('error', () => undefined).destroy();
      refuse(response, 502, 'the backend attempted to redirect this request, which is not permitted');
      return;
    }
    response.writeHead(answer.statusCode, forwardedResponseHeaders(answer.headers));
    // Send the headers now, so that a watch is established before its first event.
    response.flushHeaders();
    await pipeline(answer.body, response).catch(() => response.destroy());
  }

  /**
   * Fetches the OpenAPI v3 document of an aggregated group version. Returns undefined if it is local, unavailable or has none.
   */
  async openApiV3(path: string): Promise<object | undefined> {
    const remote = this.#remoteOf(path);
    if (remote?.openApi?.openApiV3 === undefined || !isUsable(remote)) return undefined;
    return await remote.api.document(remote.openApi.openApiV3.serverRelativeURL).catch(() => undefined);
  }

  /** The group versions of extension API servers, for discovery. */
  groupVersions(): RemoteGroupVersion[] {
    return [...this.#remotes.values()].map(({ api, resources, openApi, isCurrent }) => {
      const { groupPriorityMinimum = 0, versionPriority = 0 } = api.apiService.spec ?? {};
      return {
        ...api.groupVersion,
        groupPriority: groupPriorityMinimum,
        versionPriority,
        resources,
        isCurrent,
        openApiV3: openApi?.openApiV3,
        openApiV2: openApi?.openApiV2,
      };
    });
  }

  /** Closes all upgraded connections, which would otherwise block shutdown. */
  closeStreams(): void {
    this.#tunnels.close();
  }
}

function refuse(response: HttpResponse, code: number, text: string): void {
  response.writeHead(code, { 'content-type': 'text/plain; charset=utf-8', 'x-content-type-options': 'nosniff' });
  response.end(`${text}\n`);
}
