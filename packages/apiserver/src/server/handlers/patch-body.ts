/** Reads the body of a JSON, merge or strategic merge patch, and decodes the object that results from it. */
import {
  apiVersionOf,
  builtInResources,
  conversionOf,
  fieldInvalid,
  isBuiltIn,
  isJsonObject,
  isStatusError,
  type JsonObject,
  jsonTypeOf,
  newBadRequest,
  newInvalid,
  patchTypes,
  type Resource,
  type UnstructuredObject,
} from '@naru/api';
import { checkObject, type BodyKind, type DecodeOptions } from '../../registry/object-decoder.ts';
import { parseJsonBody, type ObjectBody } from '../negotiation/object-body.ts';
import type { RequestBody } from '../negotiation/request-body.ts';
import { conversionChangesSpec, convertRemovedVersion } from './removed-versions.ts';
import { newMissingName } from './request-checks.ts';

/** Maximum number of unknown fields that are reported, as upstream. */
const UNKNOWN_FIELDS_MAX = 100;
const textFields: ReadonlySet<string> = new Set(['op', 'path', 'from']);

export class PatchBody {
  /** The parsed patch. It is shared by all attempts, so it must not be modified. */
  readonly value: unknown;
  /** Whether the last decoding counts as a change of the spec, even if the spec is equal. */
  changesSpec = false;
  readonly #body: RequestBody;
  readonly #options: DecodeOptions;
  readonly #strictErrors: readonly string[] = [];

  /** @throws StatusError BadRequest. */
  constructor(body: RequestBody, options: DecodeOptions) {
    this.#body = body;
    this.#options = options;
    try {
      const parsed = parseJsonBody(body.bytes);
      this.value = parsed.value;
      if (options.fieldValidation !== 'Ignore') this.#strictErrors = strictErrorsOf(parsed, body);
    } catch (error) {
      throw newBadRequest(`error decoding patch: ${(error as Error).message}`);
    }
  }

  /** Decodes the patched object in place. @throws StatusError Invalid, where the same object as a body would be a BadRequest. */
  decode(patched: JsonObject, kind: BodyKind, name: string): UnstructuredObject {
    const { apiVersion } = patched;
    let named: Resource | undefined;
    let dropped: readonly string[] | undefined;
    if (this.#body.mediaType === patchTypes.strategicMerge) {
      // Upstream converts the result to the resource's type, whichever type the patch names.
      for (const field of ['kind', 'apiVersion']) if (typeof patched[field] === 'string') patched[field] = '';
    } else if (isBuiltIn(kind) && (patched['apiVersion'] ?? '') === '') {
      // Without an apiVersion, upstream cannot decode the metadata of a built-in kind, and so finds no name.
      throw newMissingName(name);
    } else if (isBuiltIn(kind) && patched['apiVersion'] !== apiVersionOf(kind)) {
      const versions = builtInResources.filter((each) => each.group === kind.group && each.kind === kind.kind);
      dropped = versions.flatMap((each) => convertRemovedVersion(patched, each));
      named = versions.find((each) => apiVersionOf(each) === patched['apiVersion'] && each.version !== kind.version);
    }
    try {
      const strictErrors = [...unknownFieldErrors(dropped ?? []), ...this.#strictErrors];
      const object = checkObject(patched, named ?? kind, this.#options, strictErrors);
      this.changesSpec = dropped !== undefined && conversionChangesSpec(object, apiVersion);
      return named === undefined ? object : convert(object, named, kind);
    } catch (error) {
      const why = isStatusError(error) ? decodeFailure.exec(error.message)?.[1] : undefined;
      if (why === undefined) throw error;
      throw newInvalid({ group: '', kind: '' }, '', [fieldInvalid('patch', this.#body.bytes.toString(), why)]);
    }
  }
}

/** Converts between two served versions of a built-in kind. */
function convert(object: UnstructuredObject, from: Resource, to: BodyKind): UnstructuredObject {
  const hub = conversionOf(from)?.toHub(object) ?? object;
  const target = builtInResources.find(({ model }) => model === to.model);
  return (target && conversionOf(target)?.fromHub(hub)) ?? hub;
}

/** Matches the errors of `checkObject` for an undecodable object, and captures the cause. */
const decodeFailure = /^(?:\S+ in version "[^"]*" cannot be handled as a \S+: |(?=couldn't get version\/kind))(.*)$/su;

function strictErrorsOf(
  { value: patch, strictErrors }: ObjectBody<unknown>,
  { mediaType }: RequestBody,
): readonly string[] {
  const duplicates = strictErrors();
  if (mediaType !== patchTypes.json) return duplicates;
  return [...unknownOperationFields(patch ?? []), ...duplicates].map((each) => `json patch ${each}`);
}

/** @throws Error with the wording of Go's decoder if the patch is not a list of operations. */
function unknownOperationFields(patch: unknown): string[] {
  const mismatch = (value: unknown, target: string): Error =>
    new Error(`json: cannot unmarshal ${jsonTypeOf(value)} into Go ${target}`);
  if (!Array.isArray(patch)) throw mismatch(patch, 'value of type []handlers.jsonPatchOp');
  const unknown: string[] = [];
  for (const [i, operation] of patch.entries()) {
    if (operation === null) continue;
    if (!isJsonObject(operation)) throw mismatch(operation, 'value of type handlers.jsonPatchOp');
    for (const [key, value] of Object.entries(operation)) {
      if (key === 'value') continue;
      if (!textFields.has(key)) unknown.push(`[${i}].${key}`);
      else if (value !== null && typeof value !== 'string')
        throw mismatch(value, `struct field jsonPatchOp.${key} of type string`);
    }
  }
  return unknownFieldErrors(unknown);
}

function unknownFieldErrors(paths: readonly string[]): string[] {
  return paths.slice(0, UNKNOWN_FIELDS_MAX).map((path) => `unknown field ${JSON.stringify(path)}`);
}
