/** Requests to subresources. */
import {
  apiVersionOf,
  booleanParameter,
  cloneJson,
  type DeleteOptions,
  isBuiltIn,
  newBadRequest,
  newMethodNotSupported,
  newNotFound,
  parseJson,
  type Pod,
  type Status,
  type Stored,
  type UnstructuredObject,
} from '@naru/api';
import { validateDeleteOptions } from '../../registry/deletion.ts';
import { checkUid, type GenericRegistry } from '../../registry/generic-registry.ts';
import { builtInVersions } from '../../registry/kind-versions.ts';
import { trackFields } from '../../registry/track-fields.ts';
import { finalizeNamespace } from '../../registry/namespace-finalize.ts';
import { bindPod } from '../../registry/pod-binding.ts';
import { evictPod } from '../../registry/pod-eviction.ts';
import type { RequestContext } from '../../request/request-context.ts';
import { requestContextOf, requiredBody, type ApiRequest, type ApiResponse } from '../api-request.ts';
import { mediaTypeFor } from '../api-responder.ts';
import { checkObject } from '../../registry/object-decoder.ts';
import { decodeObjectBody, parseBody } from '../negotiation/object-body.ts';
import type { CacheReads } from './cache-reads.ts';
import type { KubeletProxy, StreamSubresource } from '../proxy/kubelet-proxy.ts';
import { parseResourceVersion } from './list-options.ts';
import { isApply, newApplyPatch, newPatch } from './patch.ts';
import { bodyKindOf, checkName, inScope, noSuchResource, verbNotAllowed } from './request-checks.ts';
import { updateScale } from './scale-update.ts';
import { builtInScale } from './scale.ts';
import { readObject, type ServedResource, type StoredResource } from './served-resource.ts';

/** Subresources that this handler implements. Any others in discovery are virtual subresources. */
export const servedSubresources: ReadonlySet<string> = new Set([
  'approval',
  'attach',
  'binding',
  'ephemeralcontainers',
  'eviction',
  'exec',
  'finalize',
  'log',
  'portforward',
  'proxy',
  'resize',
  'scale',
  'status',
]);

const created: Status = { kind: 'Status', apiVersion: 'v1', metadata: {}, status: 'Success', code: 201 };

interface SubresourceHandlerOptions {
  readonly reads: CacheReads;
  readonly kubelets: KubeletProxy;
  /** The PodDisruptionBudget registry, which evictions check. */
  readonly budgets: GenericRegistry | undefined;
}

export class SubresourceHandler {
  readonly #reads: CacheReads;
  readonly #kubelets: KubeletProxy;
  readonly #budgets: GenericRegistry | undefined;

  constructor(options: SubresourceHandlerOptions) {
    this.#reads = options.reads;
    this.#kubelets = options.kubelets;
    this.#budgets = options.budgets;
  }

  /** @throws StatusError. */
  async handle(request: ApiRequest, served: ServedResource): Promise<ApiResponse> {
    const { info } = request;
    const definition = served.resource.subresources.find((each) => each.name === info.subresource);
    if (!isBuiltIn(served.resource)) {
      if (definition === undefined) throw newNotFound(served.resource, info.name);
      if (!definition.verbs.includes(info.verb)) throw newMethodNotSupported(served.resource, info.verb);
    }
    if (definition === undefined) throw noSuchResource();
    // A proxy forwards OPTIONS too, which has no verb in discovery.
    const isProxied = info.subresource === 'proxy' && info.verb === 'options';
    if (!isProxied && !definition.verbs.includes(info.verb)) throw verbNotAllowed();
    const { registry } = served;
    if (registry === undefined) throw noSuchResource();
    if (served.virtualSubresources.has(info.subresource)) return await this.#createVirtual(request, served, registry);
    switch (info.subresource) {
      case 'approval':
      case 'status':
      case 'ephemeralcontainers':
      case 'resize':
        return await this.#part(request, { ...served, registry }, info.subresource);
      case 'proxy':
        return await this.#proxy(request, registry);
      case 'scale':
        return await this.#scale(request, { ...served, registry });
      case 'binding':
        return await this.#bind(request, registry);
      case 'finalize':
        return await this.#finalize(request, registry);
      case 'eviction':
        return await this.#evict(request, registry);
      case 'log':
        return await this.#log(request, registry);
      case 'attach':
      case 'exec':
      case 'portforward':
        return await this.#stream(request, registry, info.subresource);
      default:
        throw noSuchResource();
    }
  }

  async #createVirtual(request: ApiRequest, served: ServedResource, registry: GenericRegistry): Promise<ApiResponse> {
    const { info } = request;
    const virtual = served.virtualSubresources.get(info.subresource);
    if (virtual === undefined) throw noSuchResource();
    const context = requestContextOf(request);
    const kind = bodyKindOf(served.resource, info.subresource);
    const object = decodeObjectBody(requiredBody(request), kind, context);
    await this.#reads.waitFor(undefined);
    const parent = registry.cache.parsed(registry.get(context.namespace, info.name));
    virtual.applyDefaults(object);
    const versions = builtInVersions({ ...served.resource, ...kind });
    const fieldManager = context.fieldManager && { ...context.fieldManager, apiVersion: apiVersionOf(kind) };
    await trackFields(
      object,
      { old: undefined, versions, resetFields: [] },
      { ...context, ...(fieldManager && { fieldManager }) },
    );
    await this.#admit(request, registry, object, context);
    return { type: 'value', code: 201, value: await virtual.create(parent, object, context) };
  }

  /** Runs admission for an object that is posted to a subresource but never stored. */
  async #admit(
    { info }: ApiRequest,
    registry: GenericRegistry,
    object: UnstructuredObject,
    context: RequestContext,
  ): Promise<void> {
    const attributes = {
      ...registry.attributes('CREATE', info.subresource, object, undefined, context),
      name: info.name,
    };
    await registry.admit(attributes);
    await registry.validateAdmission(attributes);
  }

  async #read(request: ApiRequest, registry: GenericRegistry): Promise<Buffer> {
    await this.#reads.waitFor(parseResourceVersion(request.query.get('resourceVersion') ?? ''));
    const { namespace } = inScope(request.info, registry.resource);
    return registry.get(namespace, request.info.name).bytes;
  }

  /** Reads the object, converted by `converter`. The caller applies `view` or `readView`. */
  async #readVersion(request: ApiRequest, served: StoredResource): Promise<Buffer> {
    await this.#reads.waitFor(parseResourceVersion(request.query.get('resourceVersion') ?? ''));
    const { namespace } = inScope(request.info, served.resource);
    return (await readObject(served, namespace, request.info.name)).bytes;
  }

  /** Handles subresources such as status, which return the whole object but update only one part of it. */
  async #part(request: ApiRequest, served: StoredResource, part: string): Promise<ApiResponse> {
    const { info } = request;
    const { registry, resource, view } = served;
    if (info.verb === 'get') {
      const bytes = await this.#readVersion(request, served);
      return { type: 'object', code: 200, bytes, registry, view: view ?? served.readView };
    }
    const context = inScope(requestContextOf(request), resource);
    let change: (old: UnstructuredObject) => UnstructuredObject | Promise<UnstructuredObject>;
    if (isApply(context)) change = newApplyPatch(request, resource, context, registry);
    else if (info.verb === 'patch') change = newPatch(request, resource, context);
    else {
      const body = requiredBody(request);
      change = () => decodeObjectBody(body, resource, context);
    }
    const make = async (old: Stored<UnstructuredObject>): Promise<UnstructuredObject> => {
      const object =
        view === undefined ? await change(old) : view.toStored(await change(view.fromStored(cloneJson(old))));
      if (info.verb !== 'patch') checkUid(registry, old, object.metadata.uid);
      return checkName(object, info.name);
    };
    const { bytes } = await registry.update(info.name, part, make, context);
    return { type: 'object', code: 200, bytes, registry, view };
  }

  async #scale(request: ApiRequest, served: StoredResource): Promise<ApiResponse> {
    const { resource, readView } = served;
    // The Scale of a custom resource is not served as protobuf, like the resource itself.
    const mediaType = mediaTypeFor(request.mediaType, apiVersionOf(resource), resource.kind);
    if (request.info.verb !== 'get')
      return { type: 'value', code: 200, value: await updateScale(request, served), mediaType };
    const { scaleOf, table } = served.scale ?? builtInScale;
    const object = parseJson((await this.#readVersion(request, served)).toString()) as UnstructuredObject;
    return { type: 'value', code: 200, value: scaleOf(readView?.fromStored(object) ?? object), mediaType, table };
  }

  async #bind(request: ApiRequest, registry: GenericRegistry): Promise<ApiResponse> {
    const kind = bodyKindOf(registry.resource, 'binding');
    const context = requestContextOf(request);
    const binding = decodeObjectBody(requiredBody(request), kind, context);
    await bindPod(registry, request.info.name, binding, context);
    return { type: 'value', code: 201, value: created };
  }

  async #finalize(request: ApiRequest, registry: GenericRegistry): Promise<ApiResponse> {
    const { info } = request;
    const context = inScope(requestContextOf(request), registry.resource);
    const body = requiredBody(request);
    const object = checkName(decodeObjectBody(body, registry.resource, context), info.name);
    const { bytes } = await finalizeNamespace(registry, info.name, object, context);
    return { type: 'object', code: 200, bytes, registry };
  }

  async #evict(request: ApiRequest, registry: GenericRegistry): Promise<ApiResponse> {
    const { info } = request;
    const context = requestContextOf(request);
    const kind = bodyKindOf(registry.resource, 'eviction');
    const { value, strictErrors } = parseBody(requiredBody(request), kind.kind);
    // Older clients send policy/v1beta1 Evictions, which have the same fields as policy/v1.
    if (value['apiVersion'] === 'policy/v1beta1') value['apiVersion'] = 'policy/v1';
    const eviction = checkObject(value, kind, context, strictErrors());
    if (eviction.metadata.name !== info.name) throw newBadRequest('name in URL does not match name in Eviction object');
    const options = (eviction['deleteOptions'] ?? {}) as DeleteOptions;
    validateDeleteOptions(options);
    const dryRun = context.dryRun || (options.dryRun ?? []).length > 0;
    if (this.#budgets === undefined) throw noSuchResource();
    await this.#reads.waitFor(undefined);
    await this.#admit(request, registry, eviction, { ...context, dryRun });
    await evictPod({ pods: registry, budgets: this.#budgets }, info.name, options, { ...context, dryRun });
    return { type: 'value', code: 201, value: created };
  }

  async #log(request: ApiRequest, registry: GenericRegistry): Promise<ApiResponse> {
    const { query } = request;
    const pod = parseJson((await this.#read(request, registry)).toString()) as Stored<Pod>;
    await this.#kubelets.proxyLogs(pod, query, request.response);
    return { type: 'streamed' };
  }

  async #proxy(request: ApiRequest, registry: GenericRegistry): Promise<ApiResponse> {
    const { info } = request;
    const kind = registry.resource.subresources.find(({ name }) => name === 'proxy')?.kind ?? '';
    const options = { apiVersion: 'v1', kind, metadata: {}, path: info.rest };
    const context = inScope(requestContextOf(request), registry.resource);
    const attributes = { ...registry.attributes('CONNECT', 'proxy', options, undefined, context), name: info.name };
    await registry.admit(attributes);
    await registry.validateAdmission(attributes);
    await this.#reads.waitFor(undefined);
    await this.#kubelets.resources.proxy(request);
    return { type: 'streamed' };
  }

  async #stream(request: ApiRequest, registry: GenericRegistry, subresource: StreamSubresource): Promise<ApiResponse> {
    const { query, raw, response, info } = request;
    const pod = parseJson((await this.#read(request, registry)).toString()) as Stored<Pod>;
    const kind = registry.resource.subresources.find(({ name }) => name === subresource)?.kind ?? '';
    const options = { apiVersion: 'v1', kind, metadata: {}, ...streamOptionsOf(query) };
    const attributes = {
      ...registry.attributes('CONNECT', subresource, options, undefined, requestContextOf(request)),
      name: info.name,
    };
    await registry.admit(attributes);
    await registry.validateAdmission(attributes);
    await this.#kubelets.proxyStream(pod, { subresource, query }, raw, response);
    return { type: 'streamed' };
  }
}

/** PodExecOptions and the like, as admission sees them. */
function streamOptionsOf(query: URLSearchParams): Record<string, unknown> {
  const options: Record<string, unknown> = {};
  for (const name of ['stdin', 'stdout', 'stderr', 'tty'] as const) {
    const value = booleanParameter(query, name);
    if (value !== undefined) options[name] = value;
  }
  const container = query.get('container');
  if (container !== null) options['container'] = container;
  if (query.has('command')) options['command'] = query.getAll('command');
  if (query.has('ports')) options['ports'] = query.getAll('ports').map(Number);
  return options;
}
