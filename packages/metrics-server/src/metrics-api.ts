/** Serves metrics.k8s.io, whose two versions are equal, to the API server's aggregation layer. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import {
  namespaceOf,
  newBadRequest,
  newInternalError,
  newMethodNotSupported,
  newNotFound,
  newStatusError,
  nodes,
  parseFieldSelector,
  parseLabelSelector,
  pods,
  StatusError,
  type KubeObject,
  type Node,
  type Pod,
  type Stored,
} from '@naru/api';
import type { Informer, InformerFactory } from '@naru/client';
import type { Clock } from '@naru/component';
import { newNodeMetrics, newPodMetrics } from './plan/usage.ts';
import type { Scraper } from './scraper.ts';

const group = 'metrics.k8s.io';

const resourceList = {
  kind: 'APIResourceList',
  apiVersion: 'v1',
  resources: [
    { name: 'nodes', singularName: '', namespaced: false, kind: 'NodeMetrics', verbs: ['get', 'list'] },
    { name: 'pods', singularName: '', namespaced: true, kind: 'PodMetrics', verbs: ['get', 'list'] },
  ],
};

interface MetricsApiOptions {
  readonly informers: InformerFactory;
  readonly scraper: Scraper;
  readonly clock: Clock;
}

export class MetricsApi {
  readonly #options: MetricsApiOptions;
  readonly #nodes: Informer<Node>;
  readonly #pods: Informer<Pod>;

  constructor(options: MetricsApiOptions) {
    this.#options = options;
    this.#nodes = options.informers.informer(nodes);
    this.#pods = options.informers.informer(pods, { fieldSelector: 'status.phase=Running', transform: trimPod });
  }

  readonly handle = (request: IncomingMessage, response: ServerResponse): void => {
    let [code, body]: [number, unknown] = [200, undefined];
    try {
      body = this.#answer(request);
    } catch (error) {
      const known = error instanceof StatusError ? error : newInternalError(String(error));
      [code, body] = [known.code, known.status];
    }
    response.writeHead(code, { 'content-type': 'application/json' }).end(JSON.stringify(body));
  };

  #answer({ method = 'GET', url = '/' }: IncomingMessage): unknown {
    const { pathname, searchParams } = new URL(url, 'https://host');
    const [, apiVersion = '', rest] = /^\/apis\/(metrics\.k8s\.io\/v1(?:beta1)?)(?:\/(.*))?$/u.exec(pathname) ?? [];
    if (apiVersion !== '' && rest === undefined) return { ...resourceList, groupVersion: apiVersion };
    const [, namespace, resource = '', name] =
      /^(?:namespaces\/([^/]+)\/)?(nodes|pods)(?:\/([^/]+))?$/u.exec(rest ?? '') ?? [];
    const isThere = resource === 'pods' ? name === undefined || namespace !== undefined : namespace === undefined;
    if (resource === '' || !isThere) throw newNotFound({ group: '', resource: 'path' }, pathname);
    if (method !== 'GET') throw newMethodNotSupported({ group, resource }, method.toLowerCase());
    // An empty list would tell autoscalers that the pods have no metrics.
    if (!this.#nodes.hasSynced || !this.#pods.hasSynced)
      throw newStatusError('ServiceUnavailable', 'the caches have not synced');
    const isNode = resource === 'nodes';
    if (name !== undefined) {
      const object = isNode ? this.#nodes.get('', name) : this.#pods.get(namespace ?? '', name);
      const metrics = object === undefined ? undefined : this.#metricsOf(object, isNode);
      if (metrics === undefined) throw newNotFound({ group, resource }, isNode ? name : `${namespace}/${name}`);
      return { ...metrics, apiVersion };
    }
    const labels = parseLabelSelector(searchParams.get('labelSelector') ?? '');
    const fields = parseFieldSelector(searchParams.get('fieldSelector') ?? '');
    const unknown = fields.requirements.find(
      ({ field }) => field !== 'metadata.name' && field !== 'metadata.namespace',
    );
    if (unknown !== undefined) throw newBadRequest(`field label not supported: ${unknown.field}`);
    const items = (isNode ? this.#nodes.list() : this.#pods.list(namespace))
      .filter(({ metadata }) => labels.matches(metadata.labels))
      .filter((each) =>
        fields.matches((field) => (field === 'metadata.namespace' ? namespaceOf(each) : each.metadata.name)),
      )
      .flatMap((each) => this.#metricsOf(each, isNode) ?? [])
      .map((each) => ({ ...each, apiVersion }));
    return { kind: isNode ? 'NodeMetricsList' : 'PodMetricsList', apiVersion, metadata: {}, items };
  }

  /** The NodeMetrics or PodMetrics of an object; undefined if no usage is available yet. */
  #metricsOf(object: Stored<Node> | Stored<Pod>, isNode: boolean): KubeObject | undefined {
    const { scraper, clock } = this.#options;
    const { name } = object.metadata;
    if (!isNode) {
      const containers = scraper.podUsage(namespaceOf(object), name, (object as Pod).spec?.nodeName ?? '');
      return newPodMetrics(object, containers, clock.now());
    }
    const usage = scraper.nodeUsage(name);
    return usage === undefined ? undefined : newNodeMetrics(object, usage, clock.now());
  }
}

/** Trims a pod to its identity, labels and nodeName before it is cached. */
function trimPod({ apiVersion: version, kind, metadata, spec }: Pod): Pod {
  const { name, namespace, uid, labels, resourceVersion } = metadata;
  const kept = Object.entries({ name, namespace, uid, labels, resourceVersion }).filter(
    ([, value]) => value !== undefined,
  );
  return {
    apiVersion: version,
    kind,
    metadata: Object.fromEntries(kept),
    spec: { containers: [], ...(spec?.nodeName === undefined ? {} : { nodeName: spec.nodeName }) },
  };
}
