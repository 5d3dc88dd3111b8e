/** Query parameters of lists, watches and collections (metav1.ListOptions), checked as upstream does. */
import {
  booleanParameter,
  type FieldError,
  fieldForbidden,
  fieldNotSupported,
  type FieldSelector,
  integerParameter,
  isBuiltIn,
  newBadRequest,
  newExpired,
  newFieldSelector,
  newInvalid,
  newUnknownError,
  parseFieldSelector,
  parseLabelSelector,
  type Resource,
  type Selector,
  StatusError,
} from '@naru/api';
import type { CachedObject } from '../../cache/cached-object.ts';
import type { WatchScope } from '../../cache/watcher-index.ts';
import type { ServedResource } from './served-resource.ts';

type ResourceVersionMatch = '' | 'Exact' | 'NotOlderThan';

export interface ListOptions {
  readonly labelSelector: Selector | undefined;
  readonly fieldSelector: FieldSelector | undefined;
  /** Maximum items per page; 0 means no limit. */
  readonly limit: number;
  readonly continue: string;
  /** Undefined means the most recent revision; 0 means any revision. */
  readonly resourceVersion: number | undefined;
  readonly resourceVersionMatch: ResourceVersionMatch;
  readonly allowWatchBookmarks: boolean;
  readonly sendInitialEvents: boolean | undefined;
  readonly timeoutSeconds: number | undefined;
}

/** Parses list options. The field selector is translated to the storage version. @throws StatusError BadRequest or Invalid. */
export function parseListOptions(
  query: URLSearchParams,
  served: Pick<ServedResource, 'selectable' | 'view' | 'resource'>,
  options: { readonly watch: boolean },
): ListOptions {
  const labelText = query.get('labelSelector') ?? '';
  const fieldText = query.get('fieldSelector') ?? '';
  const labelSelector = labelText === '' ? undefined : parseLabelSelector(labelText);
  const fieldSelector = fieldText === '' ? undefined : storedSelector(parseFieldSelector(fieldText), served);
  const match = query.get('resourceVersionMatch') ?? '';
  const resourceVersionText = query.get('resourceVersion') ?? '';
  const sendInitialEvents = booleanParameter(query, 'sendInitialEvents');
  checkCombination({
    watch: options.watch,
    resourceVersion: resourceVersionText,
    match,
    continueToken: query.get('continue') ?? '',
    sendInitialEvents,
  });
  return {
    labelSelector: labelSelector?.empty === true ? undefined : labelSelector,
    fieldSelector: fieldSelector?.empty === true ? undefined : fieldSelector,
    limit: Math.max(0, integerParameter(query, 'limit') ?? 0),
    continue: query.get('continue') ?? '',
    resourceVersion: parseResourceVersion(resourceVersionText, options.watch ? 'watch' : 'list'),
    resourceVersionMatch: match as ResourceVersionMatch,
    allowWatchBookmarks: booleanParameter(query, 'allowWatchBookmarks') ?? false,
    sendInitialEvents,
    timeoutSeconds: integerParameter(query, 'timeoutSeconds'),
  };
}

function storedSelector(
  { requirements }: FieldSelector,
  { selectable, view, resource }: Pick<ServedResource, 'selectable' | 'view' | 'resource'>,
): FieldSelector {
  return newFieldSelector(
    requirements.map((each) => {
      const field = view === undefined ? each.field : view.storedField(each.field);
      if (field === undefined || !selectable.has(field)) throw unknownField(each.field, selectable, resource);
      return { ...each, field };
    }),
  );
}

/** The error for an unsupported field selector. Upstream's wording depends on the kind. */
function unknownField(field: string, selectable: ReadonlySet<string>, resource: Resource): Error {
  const { group, version, kind } = resource;
  const quoted = JSON.stringify(field);
  if (group === 'batch' && kind === 'Job') return newBadRequest(`field label ${quoted} not supported for ${kind}`);
  if (group === 'resource.k8s.io' && selectable.has('spec.driver'))
    return newBadRequest(`field label not supported for ${group}/${version}, Kind=${kind}: ${field}`);
  const own = !isBuiltIn(resource) || [...selectable].some((each) => !each.startsWith('metadata.'));
  return newBadRequest(
    own
      ? `field label not supported: ${field}`
      : `${quoted} is not a known field selector: only "metadata.name", "metadata.namespace"`,
  );
}

/** Parses a resourceVersion, or returns undefined for ''. @throws StatusError BadRequest for a list; otherwise a 500, as upstream. */
export function parseResourceVersion(text: string, verb: 'get' | 'list' | 'watch' = 'get'): number | undefined {
  if (text === '') return undefined;
  const revision = Number(text);
  if (/^\d+$/u.test(text) && Number.isSafeInteger(revision)) return revision;
  const quoted = JSON.stringify(text);
  const invalid = `resourceVersion: Invalid value: ${quoted}: strconv.ParseUint: parsing ${quoted}: invalid syntax`;
  throw verb === 'list' ? newBadRequest(`invalid resource version: ${invalid}`) : newUnknownError(invalid);
}

function checkCombination(given: {
  readonly watch: boolean;
  readonly resourceVersion: string;
  readonly match: string;
  readonly continueToken: string;
  readonly sendInitialEvents: boolean | undefined;
}): void {
  const { watch, resourceVersion, match, continueToken, sendInitialEvents } = given;
  const errors: FieldError[] = [];
  const forbid = (field: string, detail: string): void => void errors.push(fieldForbidden(field, detail));
  if (watch && sendInitialEvents !== undefined) {
    if (match === '')
      forbid('resourceVersionMatch', 'sendInitialEvents requires setting resourceVersionMatch to NotOlderThan');
    else if (match !== 'NotOlderThan') errors.push(fieldNotSupported('resourceVersionMatch', match, ['NotOlderThan']));
  } else if (watch && match !== '') {
    forbid('resourceVersionMatch', 'resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided');
  }
  if (!watch && sendInitialEvents !== undefined) forbid('sendInitialEvents', 'sendInitialEvents is forbidden for list');
  if (!watch && match !== '') {
    if (resourceVersion === '')
      forbid('resourceVersionMatch', 'resourceVersionMatch is forbidden unless resourceVersion is provided');
    if (continueToken !== '')
      forbid('resourceVersionMatch', 'resourceVersionMatch is forbidden when continue is provided');
    if (match !== 'Exact' && match !== 'NotOlderThan')
      errors.push(fieldNotSupported('resourceVersionMatch', match, ['Exact', 'NotOlderThan', '']));
    if (match === 'Exact' && resourceVersion === '0')
      forbid('resourceVersionMatch', 'resourceVersionMatch "exact" is forbidden for resourceVersion "0"');
  }
  if (errors.length > 0) throw newInvalid({ group: 'meta.k8s.io', kind: 'ListOptions' }, '', errors);
}

/** Combines the selectors and the name into a predicate on cached objects. Returns undefined if everything matches. */
export function predicateOf(options: ListOptions, name: string): ((object: CachedObject) => boolean) | undefined {
  const { labelSelector, fieldSelector } = options;
  if (labelSelector === undefined && fieldSelector === undefined && name === '') return undefined;
  return (object) =>
    (name === '' || object.name === name) &&
    (labelSelector === undefined || labelSelector.matches(object.labels)) &&
    (fieldSelector === undefined || fieldSelector.matches((field) => object.fields[field] ?? ''));
}

/** Derives the scope of a list or watch from its field selector. `triggers` are the fields that the cache indexes. */
export function scopeOf(options: ListOptions, namespace: string, triggers: readonly string[]): WatchScope {
  const name = options.fieldSelector?.requiresExactMatch('metadata.name');
  if (name !== undefined) return { namespace, name };
  for (const field of triggers) {
    const value = options.fieldSelector?.requiresExactMatch(field);
    if (value !== undefined) return { namespace, trigger: { field, value } };
  }
  return { namespace };
}

const LATEST_REVISION = -1;

/** The revision and start key of the next page of a paginated list. */
interface ContinueToken {
  /** LATEST_REVISION continues at the current revision. */
  readonly revision: number;
  readonly startKey: string;
}

export function encodeContinue(token: ContinueToken, prefix: string): string {
  const start = token.startKey.slice(prefix.length);
  return Buffer.from(JSON.stringify({ v: 'meta.k8s.io/v1', rv: token.revision, start })).toString('base64url');
}

/** @throws StatusError BadRequest. */
export function decodeContinue(text: string, prefix: string): ContinueToken {
  try {
    const { v, rv, start } = JSON.parse(Buffer.from(text, 'base64url').toString()) as Record<string, unknown>;
    if (v === 'meta.k8s.io/v1' && Number.isSafeInteger(rv) && rv !== 0 && typeof start === 'string')
      return { revision: rv as number, startKey: prefix + start };
  } catch {
    // Fall through to the error for an invalid token.
  }
  throw newBadRequest('continue key is not valid');
}

/** The 410 for a continue token whose revision has been compacted. It has a token for the remaining keys at the latest revision. */
export function expiredContinue(startKey: string, prefix: string): Error {
  const { status } = newExpired(
    'The provided continue parameter is too old to display a consistent list result. You can start a new list without the continue parameter, or use the continue token in this response to retrieve the remainder of the results. Continuing with the provided token results in an inconsistent list - objects that were created, modified, or deleted between the time the first chunk was returned and now may show up in the list.',
  );
  const token = encodeContinue({ revision: LATEST_REVISION, startKey }, prefix);
  return new StatusError({ ...status, metadata: { continue: token } });
}
