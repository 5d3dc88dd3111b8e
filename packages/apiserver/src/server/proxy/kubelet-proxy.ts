/** Proxies pod logs, exec, attach and port-forward to the kubelet. */
import { pipeline } from 'node:stream/promises';
import {
  booleanParameter,
  namespaceOf,
  newBadRequest,
  newInternalError,
  newNotFound,
  newStatusError,
  nodes,
  type Pod,
  type Stored,
} from '@naru/api';
import type { DynamicTls, RenewedConnections } from '@naru/component';
import type { HttpRequest, HttpResponse } from '@naru/component/http2';
import { isWebSocketRequest } from '@naru/component/web-socket';
import type { Agent, Dispatcher } from 'undici';
import type { StoredObjects } from '../../cache/stored-objects.ts';
import { originOf } from '../../webhook/service-resolver.ts';
import { kubeletPortOf, nodeAddressOf } from './proxy-target.ts';
import { kubeletConnections, ResourceProxy, type ResourceProxyOptions } from './resource-proxy.ts';
import { UpgradeTunnels } from './upgrade-tunnels.ts';

/** Subresources of pods that are streams. */
export const streamSubresources = ['attach', 'exec', 'portforward'] as const;
export type StreamSubresource = (typeof streamSubresources)[number];

interface KubeletProxyOptions extends Pick<ResourceProxyOptions, 'isIdentityHeader'> {
  readonly store: StoredObjects;
  /** `--kubelet-client-certificate`, `--kubelet-client-key`, `--kubelet-certificate-authority`. */
  readonly tls: DynamicTls;
  /** `--kubelet-preferred-address-types`. */
  readonly addressTypes: readonly string[];
  /** `--kubelet-timeout`. */
  readonly connectTimeoutMs: number;
  readonly random: () => number;
}

/** Query parameters of pods/log that are forwarded to the kubelet. */
const logParameters = ['follow', 'previous', 'sinceSeconds', 'sinceTime', 'timestamps', 'tailLines', 'limitBytes'];

/** The kubelet's names for the parameters of exec and attach. */
const streamParameters = { stdin: 'input', stdout: 'output', stderr: 'error', tty: 'tty' };

export class KubeletProxy implements AsyncDisposable {
  readonly #options: KubeletProxyOptions;
  readonly #agent: RenewedConnections<Agent>;
  /** For log requests with `insecureSkipTLSVerifyBackend`. Other requests must never reuse its connections. */
  readonly #insecureAgent: RenewedConnections<Agent>;
  readonly #tunnels: UpgradeTunnels;
  /** Handles the `proxy` subresources of pods, Services and nodes. */
  readonly resources: ResourceProxy;

  constructor(options: KubeletProxyOptions) {
    this.#options = options;
    const { tls, connectTimeoutMs } = options;
    this.#agent = kubeletConnections(tls, connectTimeoutMs);
    this.#insecureAgent = kubeletConnections(tls, connectTimeoutMs, { rejectUnauthorized: false });
    this.#tunnels = new UpgradeTunnels({ tls, connectTimeoutMs });
    this.resources = new ResourceProxy({ ...options, tunnels: this.#tunnels });
  }

  /** Streams a container's log into the response. @throws StatusError before anything is written. */
  async proxyLogs(pod: Stored<Pod>, query: URLSearchParams, response: HttpResponse): Promise<void> {
    const container = containerOf(pod, query.get('container') ?? '');
    const node = pod.spec?.nodeName ?? '';
    if (node === '') {
      response.writeHead(204).end();
      return;
    }
    const parameters = new URLSearchParams();
    for (const name of logParameters) {
      const value = query.get(name);
      if (value !== null) parameters.set(name, value);
    }
    const { name } = pod.metadata;
    const namespace = namespaceOf(pod);
    const path = `/containerLogs/${namespace}/${name}/${container}?${parameters.toString()}`;
    const agent = booleanParameter(query, 'insecureSkipTLSVerifyBackend') === true ? this.#insecureAgent : this.#agent;
    const answer = await this.#request(agent.current, node, path, response);
    if (answer.statusCode !== 200) throw refusalOf(answer.statusCode, await answer.body.text());
    const raw = response.req;
    if (isWebSocketRequest(raw)) {
      await this.#tunnels.send(answer.body, raw, response);
      return;
    }
    response.statusCode = 200;
    response.setHeader('content-type', 'text/plain');
    if (booleanParameter(query, 'follow') === true) response.flushHeaders();
    // If the client or the kubelet disconnects mid-stream, it is too late to send an error.
    await pipeline(answer.body, response).catch(() => response.destroy());
  }

  /** Tunnels the client's upgraded connection to the kubelet. @throws StatusError before anything is written. */
  async proxyStream(
    pod: Stored<Pod>,
    stream: { readonly subresource: StreamSubresource; readonly query: URLSearchParams },
    raw: HttpRequest,
    response: HttpResponse,
  ): Promise<void> {
    const { name } = pod.metadata;
    const path = streamPath(pod, stream);
    const nodeName = pod.spec?.nodeName ?? '';
    if (nodeName === '') throw newBadRequest(`pod ${name} does not have a host assigned`);
    const refusal = await this.#tunnels.join(`${this.#originOf(nodeName)}/${path}`, raw, response);
    if (refusal !== undefined) throw refusalOf(refusal.code, refusal.text);
  }

  /** Closes all upgraded connections. */
  closeStreams(): void {
    this.#tunnels.close();
  }

  #originOf(nodeName: string): string {
    const node = this.#options.store.get(nodes, '', nodeName);
    if (node === undefined) throw newNotFound(nodes, nodeName);
    return originOf({ host: nodeAddressOf(node, this.#options.addressTypes), port: kubeletPortOf(node) });
  }

  async #request(
    agent: Agent,
    nodeName: string,
    path: string,
    response: HttpResponse,
  ): Promise<Dispatcher.ResponseData> {
    const origin = this.#originOf(nodeName);
    const abort = new AbortController();
    response.once('close', () => abort.abort());
    try {
      return await agent.request({ origin, path, method: 'GET', signal: abort.signal });
    } catch (error) {
      throw newInternalError(`Get "${origin}${path}": ${(error as Error).message}`, { cause: error });
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.closeStreams();
    await Promise.all(
      [this.#agent, this.#insecureAgent, this.resources].map(async (each) => await each[Symbol.asyncDispose]()),
    );
  }
}

/** Validates the requested container name, which defaults to the pod's only container. @throws StatusError BadRequest. */
function containerOf(pod: Stored<Pod>, wanted: string): string {
  const { name } = pod.metadata;
  const containers = (pod.spec?.containers ?? []).map((each) => each.name);
  const inits = (pod.spec?.initContainers ?? []).map((each) => each.name);
  const ephemerals = (pod.spec?.ephemeralContainers ?? []).map((each) => each.name);
  if (wanted !== '') {
    if ([...containers, ...inits, ...ephemerals].includes(wanted)) return wanted;
    throw newBadRequest(`container ${wanted} is not valid for pod ${name}`);
  }
  const [first] = containers;
  if (containers.length === 1 && first !== undefined) return first;
  const names = (list: readonly string[]): string => `[${list.join(' ')}]`;
  const choices = [
    `choose one of: ${names(containers)}`,
    ...(inits.length === 0 ? [] : [`or one of the init containers: ${names(inits)}`]),
    ...(ephemerals.length === 0 ? [] : [`or one of the ephemeral containers: ${names(ephemerals)}`]),
  ];
  throw newBadRequest(`a container name must be specified for pod ${name}, ${choices.join(' ')}`);
}

/** Builds the kubelet URL path for a stream, with the kubelet's parameter names. @throws StatusError BadRequest. */
function streamPath(
  pod: Stored<Pod>,
  stream: { readonly subresource: StreamSubresource; readonly query: URLSearchParams },
): string {
  const { subresource, query } = stream;
  const { name } = pod.metadata;
  const namespace = namespaceOf(pod);
  if (subresource === 'portforward') {
    const ports = query.getAll('ports').flatMap((each) => each.split(','));
    const asked = new URLSearchParams(ports.map((each): [string, string] => ['port', each]));
    return `portForward/${namespace}/${name}${ports.length === 0 ? '' : `?${asked.toString()}`}`;
  }
  const container = containerOf(pod, query.get('container') ?? '');
  const parameters = new URLSearchParams();
  for (const [parameter, forKubelet] of Object.entries(streamParameters))
    if (booleanParameter(query, parameter) === true) parameters.set(forKubelet, '1');
  // Upstream refuses a request that selects no stream. Programs written for naru 0.4 expect the output.
  if (!['input', 'output', 'error'].some((each) => parameters.has(each)))
    for (const each of ['stdout', 'stderr'] as const) if (!query.has(each)) parameters.set(streamParameters[each], '1');
  if (subresource === 'exec') for (const word of query.getAll('command')) parameters.append('command', word);
  return `${subresource}/${namespace}/${name}/${container}?${parameters.toString()}`;
}

function refusalOf(code: number, body: string): Error {
  const text = body.trim();
  switch (code) {
    case 400:
      return newBadRequest(text);
    case 429:
      return newStatusError('TooManyRequests', text);
    case 404:
      return newStatusError('NotFound', text === '' ? 'the server could not find the requested resource' : text, {});
    default:
      return newInternalError(text === '' ? `the kubelet returned status ${code}` : text);
  }
}
