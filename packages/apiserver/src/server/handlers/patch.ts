/** Patch requests: JSON patch, merge patch, strategic merge patch and server-side apply. */
import {
  apiVersionOf,
  type Application,
  applyConfiguration,
  applyJsonPatch,
  applyMergePatch,
  applyStrategicMergePatchTo,
  booleanParameter,
  cloneJson,
  formatTime,
  isBuiltIn,
  isStatusError,
  newBadRequest,
  newTypedPatchError,
  patchTypes,
  type Resource,
  type UnstructuredObject,
} from '@naru/api';
import type { GenericRegistry } from '../../registry/generic-registry.ts';
import { runWithConversion } from '../../registry/kind-versions.ts';
import type { RequestContext } from '../../request/request-context.ts';
import { cloneObject } from '../../registry/object-meta.ts';
import { resetFieldsOf } from '../../registry/strategies/reset-fields.ts';
import { requiredBody, type ApiRequest } from '../api-request.ts';
import { parseConfiguration, unsupportedMediaType, type ObjectBody } from '../negotiation/object-body.ts';
import { checkObject, type BodyKind, warningsOf } from '../../registry/object-decoder.ts';
import { PatchBody } from './patch-body.ts';
import { scaleKind } from './scale.ts';
import type { StoredResource } from './served-resource.ts';

export interface Patch {
  (old: UnstructuredObject): UnstructuredObject;
  /** Whether the last result counts as a change of the spec, even if the spec is equal. */
  readonly changesSpec: () => boolean;
}

/**
 * Returns a function that applies the request's patch to a stored object. It may be called again after a conflict.
 * @throws StatusError BadRequest, Invalid or UnsupportedMediaType, from this call or from the returned function.
 */
export function newPatch(
  request: ApiRequest,
  kind: BodyKind,
  context: RequestContext,
  resource: Pick<Resource, 'schema'> = kind,
): Patch {
  const body = requiredBody(request);
  // Custom resources have no merge keys, so neither they nor their subresources support strategic merge patch.
  const customTypes = [patchTypes.json, patchTypes.merge, patchTypes.apply];
  if (!isBuiltIn(resource) && !customTypes.some((each) => each === body.mediaType))
    throw unsupportedMediaType(customTypes);
  const apply = applierOf(body.mediaType, kind);
  const patch = new PatchBody(body, context);
  const run = (old: UnstructuredObject): UnstructuredObject =>
    patch.decode(apply(old, patch.value), kind, request.info.name);
  return Object.assign(run, { changesSpec: () => patch.changesSpec });
}

/** Whether the request is a server-side apply, which creates the object if it does not exist. */
export function isApply(context: RequestContext): boolean {
  return context.fieldManager?.applies === true;
}

/**
 * Returns a function that server-side applies the request's configuration to the stored object, or to none on creation.
 * @throws StatusError BadRequest or Invalid. The returned function throws Conflict.
 */
export function newApplyPatch(
  request: ApiRequest,
  kind: BodyKind & Partial<Pick<Resource, 'subresources'>>,
  context: RequestContext,
  registry: Pick<GenericRegistry, 'strategy' | 'versions'>,
): (old: UnstructuredObject | undefined) => Promise<UnstructuredObject> {
  const given = configurationIn(request, kind.kind, context);
  checkConfiguration(given, kind);
  const isCustom = !isBuiltIn(kind);
  // Validate a copy, so that pruning, defaulting and normalization do not affect which fields the client owns.
  if (isCustom) checkObject(cloneJson(given), { ...kind, schema: {} }, { ...context, fieldValidation: 'Ignore' });
  else checkFields(given, kind, context);
  const config = configurationOf(given, kind);
  const application = applicationOf(request, context, { config, kind, registry });
  const options = isCustom ? { ...context, keepsNulls: true } : { ...context, fieldValidation: 'Ignore' as const };
  return async (old) => {
    const applied = await runWithConversion(applyConfiguration(old, application), registry.versions);
    return checkObject(applied, kind, options);
  };
}

function applicationOf(
  request: ApiRequest,
  context: RequestContext,
  what: {
    readonly config: UnstructuredObject;
    readonly kind: Partial<Pick<Resource, 'subresources'>>;
    readonly registry: Pick<GenericRegistry, 'strategy' | 'versions'>;
  },
): Application {
  const { config, kind, registry } = what;
  const { name: manager = '', subresource = '' } = context.fieldManager ?? {};
  return {
    config,
    manager,
    subresource,
    apiVersion: config.apiVersion,
    modelOf: (apiVersion) => registry.versions.modelOf(apiVersion),
    resetFields: resetFieldsOf(kind, registry.strategy, subresource),
    now: formatTime(context.nowMs),
    force: booleanParameter(request.query, 'force') ?? false,
  };
}

function configurationOf(given: Record<string, unknown>, kind: BodyKind): UnstructuredObject {
  const { apiVersion: _apiVersion, kind: _kind, metadata, ...fields } = given;
  return { apiVersion: apiVersionOf(kind), kind: kind.kind, metadata: metadata ?? {}, ...fields };
}

/** @throws StatusError BadRequest if an apply configuration has the wrong apiVersion or sets managedFields. */
function checkConfiguration(given: Record<string, unknown>, kind: BodyKind): void {
  const { apiVersion, metadata } = given;
  if (apiVersion === undefined && given['kind'] === undefined) throw newBadRequest('invalid object type: /, Kind=');
  const expected = apiVersionOf(kind);
  if (typeof apiVersion !== 'string' || apiVersion !== expected)
    throw newBadRequest(
      `Incorrect version specified in apply patch. Specified patch version: ${typeof apiVersion === 'string' ? apiVersion : ''}, expected: ${expected}`,
    );
  if (((metadata ?? {}) as { managedFields?: unknown }).managedFields !== undefined)
    throw newBadRequest('metadata.managedFields must be nil');
}

/**
 * Rejects wrong types and unknown fields, the latter regardless of `fieldValidation`, because a field outside the schema cannot
 * have an owner.
 */
function checkFields(given: Record<string, unknown>, kind: BodyKind, context: RequestContext): void {
  const problems: string[] = [];
  try {
    checkObject(cloneJson(given), kind, {
      fieldValidation: 'Warn',
      warn: (message) => {
        const field = /^unknown field "(.*)"$/u.exec(message)?.[1];
        if (field === undefined) context.warn(message);
        else problems.push(`.${field}: field not declared in schema`);
      },
    });
  } catch (error) {
    const wrongType = isStatusError(error) ? wrongTypeError.exec(error.message)?.[1] : undefined;
    if (wrongType === undefined) throw error;
    problems.push(wrongType);
  }
  if (problems.length > 0) throw newTypedPatchError(configurationOf(given, kind), problems);
}

const wrongTypeError = / cannot be handled as a \S+: json: (cannot unmarshal .*)/su;

/**
 * Server-side apply for the scale subresource. It applies a configuration with only the name and replicas to the parent object.
 */
export function newScaleApplyPatch(
  request: ApiRequest,
  { resource, registry }: StoredResource,
  context: RequestContext,
  withScale: (object: UnstructuredObject, scale: UnstructuredObject) => UnstructuredObject,
): (live: UnstructuredObject) => Promise<UnstructuredObject> {
  const scale = checkObject(configurationIn(request, scaleKind.kind, context), scaleKind, context);
  const name = request.info.name;
  const config = withScale({ apiVersion: apiVersionOf(resource), kind: resource.kind, metadata: { name } }, scale);
  const application = applicationOf(request, context, { config, kind: resource, registry });
  return async (live) => await runWithConversion(applyConfiguration(live, application), registry.versions);
}

/** Parses the apply configuration in the body. @throws StatusError BadRequest, also if strict field validation fails. */
function configurationIn(request: ApiRequest, kind: string, context: RequestContext): ObjectBody['value'] {
  const { value, strictErrors } = parseConfiguration(requiredBody(request), kind);
  if (context.fieldValidation === 'Ignore') return value;
  for (const error of strictErrors()) {
    if (context.fieldValidation === 'Strict') throw newBadRequest(`error strict decoding YAML: ${error}`);
    for (const warning of warningsOf(error)) context.warn(warning);
  }
  return value;
}

type Apply = (old: UnstructuredObject, patch: unknown) => Record<string, unknown>;

function applierOf(type: string, kind: BodyKind): Apply {
  switch (type) {
    case patchTypes.json:
      return applyJsonPatch;
    case patchTypes.merge:
      // Clone first. Otherwise the result shares unpatched parts with the old object, and defaulting could mutate them.
      return (old, patch) => applyMergePatch(cloneObject(old), patch);
    case patchTypes.strategicMerge:
      return (old, patch) => applyStrategicMergePatchTo(cloneObject(old), patch, kind.model);
    default:
      throw unsupportedMediaType([patchTypes.json, patchTypes.merge, patchTypes.strategicMerge, patchTypes.apply]);
  }
}
