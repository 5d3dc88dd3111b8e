/** Dispatches resource requests to their registry by verb. */
import {
  apiVersionOf,
  booleanParameter,
  cloneJson,
  type DeleteOptions,
  isAlreadyExists,
  isBuiltIn,
  isNotFound,
  newBadRequest,
  newConflict,
  type ObjectMeta,
  type Resource,
  type Status,
  statusReasons,
  type Stored,
  type UnstructuredObject,
} from '@naru/api';
import type { Clock, Steps } from '@naru/component';
import type { FrameEncoder } from '../../cache/cache-event.ts';
import type { AdmissionChain } from '../../registry/admission-chain.ts';
import { isReview } from '../../registry/admission.ts';
import { respondsWithObject, deleteObject } from '../../registry/deletion.ts';
import { checkUid, type GenericRegistry } from '../../registry/generic-registry.ts';
import { builtInVersions } from '../../registry/kind-versions.ts';
import type { RequestContext } from '../../request/request-context.ts';
import { trackFields } from '../../registry/track-fields.ts';
import {
  deleteUnreadable,
  isUnsafeDelete,
  refuseUnsafeDelete,
  UNSAFE_DELETE_VERB,
} from '../../registry/unsafe-deletion.ts';
import { requestContextOf, requiredBody, type ApiRequest, type ApiResponse } from '../api-request.ts';
import { mediaTypeFor } from '../api-responder.ts';
import { deleteOptionsOf } from '../request-options.ts';
import type { CacheReads, ListResult } from './cache-reads.ts';
import { parseListOptions, parseResourceVersion } from './list-options.ts';
import { isTableOnly, metaApiVersionOf, newNotAcceptable } from '../negotiation/negotiation.ts';
import {
  gzipOptionsOf,
  listSteps,
  metadataListBody,
  objectListBody,
  parseListBody,
  tableListBody,
  viewListBody,
  yamlListBody,
  type ListBody,
} from './list-response.ts';
import { decodeObjectBody, protobufType } from '../negotiation/object-body.ts';
import { protobufEncoder, protobufListBody, type ProtobufItems } from './protobuf-response.ts';
import { isApply, newApplyPatch, newPatch } from './patch.ts';
import { readComputed } from './computed-reads.ts';
import { checkName, checkPath, inScope, noSuchResource, verbNotAllowed } from './request-checks.ts';
import { readObject, type ServedResource, type ServedResources, type StoredResource } from './served-resource.ts';
import type { SubresourceHandler } from './subresource-handler.ts';
import { metadataEncoder, tableEncoder, tableOptionsOf } from '../negotiation/table.ts';
import { viewEncoder, viewError } from '../negotiation/version-view.ts';
import type { ServerMetrics } from '../metrics.ts';
import type { SlowClients } from './slow-clients.ts';
import { serveWatch } from './watch-response.ts';
import { auditResponse } from '../../audit/auditor.ts';
import { auditRequestBody } from './audited-body.ts';

/** Concurrent deletions per deletecollection request. */
const DELETE_COLLECTION_WORKERS = 8;

/** A larger list is left out of its audit event. */
const AUDITED_LIST_BYTES_MAX = 8 * 1024 * 1024;

/** Attempts of a create-on-update while other requests create and delete the object. */
const UPDATE_OR_CREATE_TRIES_MAX = 5;

interface ResourceHandlerOptions {
  readonly resources: ServedResources;
  readonly reads: CacheReads;
  readonly slowClients: SlowClients;
  readonly protobufItems: ProtobufItems;
  readonly metrics: Pick<ServerMetrics, 'watchEventCounter'>;
  readonly admission: AdmissionChain;
  readonly clock: Clock;
  readonly random: () => number;
  readonly minRequestTimeoutMs: number;
  readonly shutdown: AbortSignal;
  readonly subresources: SubresourceHandler;
  /** Called for an unknown resource. Waits until a CRD that was created before the request is served. */
  readonly untilServed: (group: string, resource: string) => Promise<void>;
}

export class ResourceHandler {
  readonly #options: ResourceHandlerOptions;

  constructor(options: ResourceHandlerOptions) {
    this.#options = options;
  }

  /** @throws StatusError. */
  async handle(request: ApiRequest): Promise<ApiResponse> {
    const { info } = request;
    const { resources, untilServed } = this.#options;
    let served = resources.get(info.group, info.version, info.resource);
    if (served === undefined) {
      await untilServed(info.group, info.resource);
      served = resources.get(info.group, info.version, info.resource);
    }
    if (served === undefined) throw noSuchResource();
    const { resource, deprecation } = served;
    const isServed = info.subresource === '' || resource.subresources.some(({ name }) => name === info.subresource);
    if (isServed && deprecation !== undefined) {
      request.warnings.add(deprecation);
      if (isBuiltIn(resource)) request.audit?.annotate('k8s.io/deprecated', 'true');
    }
    checkPath(info, resource);
    if (isServed) auditRequestBody(request, served);
    if (info.subresource !== '') return await this.#options.subresources.handle(request, served);
    if (!(resource.verbs as readonly string[]).includes(info.verb)) throw verbNotAllowed();
    // POST is for collections, PUT and PATCH are for objects.
    const wantsName = info.verb === 'update' || info.verb === 'patch';
    if ((info.verb === 'create' && info.name !== '') || (wantsName && info.name === '')) throw verbNotAllowed();
    if (served.virtual !== undefined)
      return info.verb === 'create'
        ? await this.#createVirtual(request, served)
        : await readComputed(request, resource, served.virtual);
    const { registry } = served;
    if (registry === undefined) throw verbNotAllowed();
    try {
      return await this.#dispatch(request, { ...served, registry });
    } catch (error) {
      throw served.view === undefined ? error : viewError(served.view, error);
    }
  }

  async #dispatch(request: ApiRequest, stored: StoredResource): Promise<ApiResponse> {
    switch (request.info.verb) {
      case 'get':
        return await this.#get(request, stored);
      case 'list':
        return await this.#list(request, stored);
      case 'watch':
        return await this.#watch(request, stored);
      case 'create':
        return await this.#create(request, stored);
      case 'update':
        return await this.#update(request, stored);
      case 'patch':
        return await this.#patch(request, stored);
      case 'delete':
        return await this.#delete(request, stored);
      case 'deletecollection':
        return await this.#deleteCollection(request, stored);
      default:
        throw verbNotAllowed();
    }
  }

  async #createVirtual(request: ApiRequest, served: ServedResource): Promise<ApiResponse> {
    const context = requestContextOf(request);
    const body = requiredBody(request);
    const object = decodeObjectBody(body, served.resource, context);
    if (served.virtual?.create === undefined) throw verbNotAllowed();
    if (isTableOnly(request.mediaType)) throw newNotAcceptable();
    object.metadata ??= {};
    const versions = builtInVersions(served.resource);
    await trackFields(object, { old: undefined, versions, resetFields: [] }, context);
    const { resource } = served;
    // A Binding is admitted when its pod is bound.
    if (isReview(resource)) {
      const { name = '' } = object.metadata;
      const attributes = {
        ...context,
        operation: 'CREATE',
        resource,
        subresource: '',
        name,
        object,
        oldObject: undefined,
      } as const;
      await this.#options.admission.admit(attributes);
      await this.#options.admission.validate(attributes);
    }
    const value = await served.virtual.create(object, context);
    return { type: 'value', code: 201, value };
  }

  async #get(request: ApiRequest, served: StoredResource): Promise<ApiResponse> {
    const { info, query } = request;
    const { registry, view } = served;
    const { namespace } = inScope(info, registry.resource);
    if (booleanParameter(query, 'export') === true)
      throw newBadRequest('the export parameter, deprecated since v1.14, is no longer supported');
    await this.#options.reads.waitFor(parseResourceVersion(query.get('resourceVersion') ?? ''));
    const { bytes } = await readObject(served, namespace, info.name);
    return { type: 'object', code: 200, bytes, registry, view: view ?? served.readView };
  }

  async #list(request: ApiRequest, served: StoredResource): Promise<ApiResponse> {
    await this.#writeList(request, served, await this.#select(request, served));
    return { type: 'streamed' };
  }

  /** The objects of a list or a deletecollection. */
  async #select({ info, query, work }: ApiRequest, served: StoredResource): Promise<ListResult> {
    const { registry, converter } = served;
    const { reads } = this.#options;
    const selectable = registry.strategy.selectableFields ?? {};
    const source = { cache: registry.cache, namespace: info.namespace, selectable, work };
    const options = parseListOptions(query, served, { watch: false });
    return await (converter === undefined
      ? reads.list(source, options)
      : reads.listConverted(converter, source, options));
  }

  async #writeList(request: ApiRequest, served: StoredResource, result: ListResult): Promise<void> {
    const { query, response, raw, work } = request;
    const { registry, readView, resource } = served;
    const view = served.view ?? readView;
    const mediaType = mediaTypeFor(request.mediaType, apiVersionOf(resource), resource.kind);
    const gzip = (raw.headers['accept-encoding'] ?? '').includes('gzip') ? gzipOptionsOf(resource, result) : undefined;
    const bodyOf = (list: ListResult): ListBody => {
      if (mediaType.as === 'table')
        return tableListBody(registry.registration.table, list, {
          ...tableOptionsOf(mediaType, query),
          nowMs: request.nowMs,
          read: readView,
        });
      if (mediaType.as === 'metadata') return metadataListBody(list, metaApiVersionOf(mediaType));
      return view === undefined ? objectListBody(resource, list) : viewListBody(view, list);
    };
    auditResponse(response, () => parseListBody(bodyOf(result), AUDITED_LIST_BYTES_MAX));
    const { protobufItems } = this.#options;
    function* steps(): Steps<void> {
      if (mediaType.encoding === 'protobuf') {
        const body = yield* protobufListBody({ ...mediaType, resource, view }, result, protobufItems);
        yield* listSteps(response, body, { gzip, contentType: protobufType });
      } else if (mediaType.encoding === 'yaml')
        yield* listSteps(response, yamlListBody(result, bodyOf), { contentType: 'application/yaml' });
      else yield* listSteps(response, bodyOf(result), { gzip, contentType: 'application/json' });
    }
    using _tracked = this.#options.slowClients.trackList(response, registry.cache, result.objects);
    await work.run(steps());
  }

  async #watch(request: ApiRequest, served: StoredResource): Promise<ApiResponse> {
    const { info, query, response } = request;
    const { registry, readView, converter, resource } = served;
    const view = served.view ?? readView;
    const mediaType = mediaTypeFor(request.mediaType, apiVersionOf(resource), resource.kind);
    const { reads, clock, random, minRequestTimeoutMs, shutdown } = this.#options;
    let encoder: FrameEncoder | undefined;
    const isProtobuf = mediaType.encoding === 'protobuf';
    if (isProtobuf) encoder = protobufEncoder({ ...mediaType, resource, view });
    else if (mediaType.as === 'table')
      encoder = tableEncoder(registry.registration.table, tableOptionsOf(mediaType, query), {
        now: () => clock.now(),
        read: readView,
      });
    else if (mediaType.as === 'metadata') encoder = metadataEncoder(metaApiVersionOf(mediaType));
    else if (view !== undefined) encoder = viewEncoder(view);
    await serveWatch(response, reads, {
      work: request.work,
      cache: registry.cache,
      slowClients: this.#options.slowClients,
      converter,
      resource,
      metadataVersion: mediaType.as === 'metadata' ? metaApiVersionOf(mediaType) : undefined,
      namespace: resource.namespaced ? info.namespace : '',
      name: info.name,
      options: parseListOptions(query, served, { watch: true }),
      triggerFields: served.triggerFields,
      encoder,
      onEvent: this.#options.metrics.watchEventCounter(resource),
      contentType: isProtobuf ? `${protobufType};stream=watch` : 'application/json',
      minRequestTimeoutMs,
      random,
      clock,
      shutdown,
    });
    return { type: 'streamed' };
  }

  async #create(request: ApiRequest, served: StoredResource): Promise<ApiResponse> {
    const { registry, view, resource } = served;
    const context = requestContextOf(request);
    const body = requiredBody(request);
    const object = decodeObjectBody(body, resource, context);
    const { bytes } = await registry.create(view?.toStored(object) ?? object, context);
    return { type: 'object', code: 201, bytes, registry, view };
  }

  async #update(request: ApiRequest, served: StoredResource): Promise<ApiResponse> {
    const { info } = request;
    const { registry, view, resource } = served;
    const context = inScope(requestContextOf(request), resource);
    const body = requiredBody(request);
    const decode = (): UnstructuredObject => {
      const object = decodeObjectBody(body, resource, context);
      return view?.toStored(object) ?? object;
    };
    const object = decode();
    checkName(object, info.name);
    let isFirst = true;
    const make = (old: Stored | undefined): UnstructuredObject => {
      // Each attempt mutates its object, so a retry decodes the body again.
      const next = isFirst ? object : decode();
      isFirst = false;
      checkUid(
        registry,
        old ?? { metadata: { name: info.name, namespace: context.namespace, uid: '' } },
        next.metadata.uid,
      );
      next.metadata.name = info.name;
      return next;
    };
    if (registry.strategy.allowCreateOnUpdate === true) return await updateOrCreate(request, served, make, context);
    const { bytes } = await registry.update(info.name, '', make, context);
    return { type: 'object', code: 200, bytes, registry, view };
  }

  async #patch(request: ApiRequest, served: StoredResource): Promise<ApiResponse> {
    const { info } = request;
    const { registry, view, resource } = served;
    const context = inScope(requestContextOf(request), resource);
    if (isApply(context)) return await this.#apply(request, served, context);
    const patch = newPatch(request, resource, context);
    const make = (old: UnstructuredObject): UnstructuredObject => {
      const patched = view === undefined ? patch(old) : view.toStored(patch(view.fromStored(cloneJson(old))));
      return checkName(patched, info.name);
    };
    const { bytes } = await registry.update(info.name, '', make, { ...context, changesSpec: patch.changesSpec });
    return { type: 'object', code: 200, bytes, registry, view };
  }

  /** Server-side apply: updates the object, or creates it if it does not exist. */
  async #apply(request: ApiRequest, served: StoredResource, context: RequestContext): Promise<ApiResponse> {
    const { name } = request.info;
    const { registry, view, resource } = served;
    const apply = newApplyPatch(request, resource, context, registry);
    const make = async (old: UnstructuredObject | undefined): Promise<UnstructuredObject> => {
      const live = old === undefined ? undefined : (view?.fromStored(cloneJson(old)) ?? old);
      const applied = checkName(await apply(live), name);
      const { uid = '' } = applied.metadata;
      if (old === undefined && uid !== '')
        throw newConflict(
          resource,
          name,
          `uid mismatch: the provided object specified uid ${uid}, and no existing object was found`,
        );
      return view?.toStored(applied) ?? applied;
    };
    return await updateOrCreate(request, served, make, context);
  }

  async #delete(request: ApiRequest, served: StoredResource): Promise<ApiResponse> {
    const { registry, view, resource } = served;
    const options = deleteOptionsOf(request.query, request.body);
    const base = inScope(requestContextOf(request), resource);
    if (isUnsafeDelete(options)) {
      const { name } = request.info;
      request.audit?.annotate('apiserver.k8s.io/unsafe-delete-ignore-read-error', '');
      await request.authorize(UNSAFE_DELETE_VERB);
      await deleteUnreadable(registry, { namespace: base.namespace, name }, options);
      return { type: 'value', code: 200, value: deletedStatus(resource, { name }) };
    }
    warnOfOrphans(request, registry, options);
    const context = { ...base, dryRun: options.dryRun !== undefined };
    const result = await deleteObject(registry, request.info.name, options, context);
    const code = result.effect !== 'removed' && options.orphanDependents === false ? 202 : 200;
    if (respondsWithObject(resource, result)) return { type: 'object', code, bytes: result.bytes, registry, view };
    return { type: 'value', code, value: deletedStatus(resource, result.object.metadata) };
  }

  async #deleteCollection(request: ApiRequest, served: StoredResource): Promise<ApiResponse> {
    const { registry } = served;
    const options = deleteOptionsOf(request.query, request.body);
    refuseUnsafeDelete(options);
    warnOfOrphans(request, registry, options);
    const base = requestContextOf(request);
    const context = { ...base, dryRun: options.dryRun !== undefined };
    const list = await this.#select(request, served);
    const pending = list.objects.values();
    const worker = async (): Promise<void> => {
      for (const { namespace, name } of pending) {
        try {
          // This stops once the request has ended. Otherwise a client's retry after a timeout would compete for the same objects.
          await request.work.call(async () => await deleteObject(registry, name, options, { ...context, namespace }));
        } catch (error) {
          if (!isGoneAlready(error)) throw error;
        }
      }
    };
    await Promise.all(Array.from({ length: DELETE_COLLECTION_WORKERS }, worker));
    await this.#writeList(request, served, list);
    return { type: 'streamed' };
  }
}

function isGoneAlready(error: unknown): boolean {
  return (error as { code?: unknown }).code === statusReasons.NotFound;
}

/**
 * Create-on-update, for PUT and server-side apply. `make` gets undefined if the object does not exist. Creating it then also
 * requires the `create` verb, and ignores the body's resourceVersion.
 */
async function updateOrCreate(
  request: ApiRequest,
  { registry, view }: StoredResource,
  make: (old: Stored<UnstructuredObject> | undefined) => UnstructuredObject | Promise<UnstructuredObject>,
  context: RequestContext,
): Promise<ApiResponse> {
  for (let tries = 1; ; tries++) {
    try {
      const { bytes } = await registry.update(request.info.name, '', make, context);
      return { type: 'object', code: 200, bytes, registry, view };
    } catch (error) {
      if (!isNotFound(error) || tries === UPDATE_OR_CREATE_TRIES_MAX) throw error;
    }
    const object = await make(undefined);
    await request.authorize('create');
    delete object.metadata.resourceVersion;
    try {
      const { bytes } = await registry.create(object, context);
      return { type: 'object', code: 201, bytes, registry, view };
    } catch (error) {
      if (!isAlreadyExists(error)) throw error;
    }
  }
}

/** Warns if the request sets no propagation policy and the kind orphans its dependents by default. */
function warnOfOrphans(request: ApiRequest, { strategy }: GenericRegistry, options: DeleteOptions): void {
  const { orphanWarning } = strategy;
  if (orphanWarning !== undefined && options.propagationPolicy === undefined && options.orphanDependents === undefined)
    request.warnings.add(orphanWarning);
}

function deletedStatus(resource: Resource, { name = '', uid }: ObjectMeta): Status {
  return {
    kind: 'Status',
    apiVersion: 'v1',
    metadata: {},
    status: 'Success',
    details: {
      name,
      ...(resource.group === '' ? {} : { group: resource.group }),
      kind: resource.resource,
      ...(uid === undefined ? {} : { uid }),
    },
  };
}
