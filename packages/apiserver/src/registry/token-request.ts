import {
  fieldInvalid,
  formatTime,
  namespaceOf,
  newBadRequest,
  newConflict,
  newInvalid,
  newNotFound,
  nodes,
  pods,
  secrets,
  serviceAccounts,
  type FieldError,
  type Node,
  type Pod,
  type Resource,
  type Stored,
  type UnstructuredObject,
  type Unvalidated,
} from '@naru/api';
import type { BoundObject, ServiceAccountTokens } from '../authentication/service-account-tokens.ts';
import type { StoredObjects } from '../cache/stored-objects.ts';
import type { VirtualSubresource } from './virtual-resource.ts';
import { dropUnusedFields } from './strategies/unused-fields.ts';

interface TokenRequestOptions {
  readonly tokens: ServiceAccountTokens;
  readonly store: StoredObjects;
  /** `--service-account-extend-token-expiration`. Default: true. */
  readonly extendsExpiration?: boolean | undefined;
}

type TokenRequestSpec = Unvalidated<'V1TokenRequestSpec'>;

const DEFAULT_EXPIRATION_SECONDS = 3600;
const EXPIRATION_SECONDS_MIN = 600;
const EXPIRATION_SECONDS_MAX = 2 ** 32;
/** The expiration that identifies token volumes injected by the ServiceAccount admission plugin. */
const WARN_ONLY_EXPIRATION_SECONDS = 3607;
/** The actual lifetime of injected tokens, extended for clients that never reload them. */
const EXTENDED_EXPIRATION_SECONDS = 365 * 24 * 3600;

const kind = { group: 'authentication.k8s.io', kind: 'TokenRequest' };
const bindable: Readonly<Record<string, Resource>> = { Pod: pods, Node: nodes, Secret: secrets };

/** The `serviceaccounts/token` subresource issues a signed ServiceAccount token, optionally bound to an object. */
export function createTokenRequest(options: TokenRequestOptions): VirtualSubresource {
  return {
    parent: serviceAccounts,
    subresource: 'token',
    applyDefaults(object) {
      object['spec'] = {
        expirationSeconds: DEFAULT_EXPIRATION_SECONDS,
        ...(object['spec'] as TokenRequestSpec | undefined),
      };
    },
    async create(account, object, context) {
      const { dryRun, nowMs } = context;
      const { tokens } = options;
      for (const warning of dropUnusedFields('AuthenticationV1TokenRequest', { object })) context.warn?.(warning);
      const spec = { ...((object['spec'] ?? {}) as TokenRequestSpec) };
      spec.expirationSeconds ??= DEFAULT_EXPIRATION_SECONDS;
      const isOwnAudience = (spec.audiences ?? []).length === 0;
      if (isOwnAudience) spec.audiences = [...tokens.audiences];
      checkNames(account, object);
      const errors = validateExpiration(spec.expirationSeconds);
      if (errors.length > 0) throw newInvalid(kind, '', errors);
      const { bound, node } = await findBound(account, spec, options.store);
      const { name, uid } = account.metadata;
      const filled = { name, namespace: namespaceOf(account), uid, creationTimestamp: formatTime(nowMs) };
      const answer = { ...object, metadata: { ...object.metadata, ...filled }, spec };
      if (dryRun) return answer;
      const isExtended =
        options.extendsExpiration !== false &&
        isOwnAudience &&
        bound?.kind === 'Pod' &&
        spec.expirationSeconds === WARN_ONLY_EXPIRATION_SECONDS;
      const { token, id, issuedAtSeconds } = await tokens.issue({
        serviceAccount: account,
        ...(bound === undefined ? {} : { bound }),
        ...(node === undefined ? {} : { node }),
        audiences: spec.audiences ?? [],
        expirationSeconds: isExtended ? EXTENDED_EXPIRATION_SECONDS : spec.expirationSeconds,
        ...(isExtended ? { warnAfterSeconds: spec.expirationSeconds } : {}),
      });
      context.annotate?.('authentication.kubernetes.io/issued-credential-id', `JTI=${id}`);
      const expirationTimestamp = formatTime((issuedAtSeconds + spec.expirationSeconds) * 1000);
      return { ...answer, status: { token, expirationTimestamp } };
    },
  };
}

function checkNames(account: Stored, object: UnstructuredObject): void {
  const { uid = '' } = object.metadata ?? {};
  if (uid !== '' && uid !== account.metadata.uid)
    throw newConflict(
      { group: 'authentication.k8s.io', resource: 'TokenRequest' },
      account.metadata.name,
      `the UID in the token request (${uid}) does not match the UID of the service account (${account.metadata.uid})`,
    );
  for (const field of ['name', 'namespace'] as const) {
    const given = object.metadata?.[field] ?? '';
    const wanted = account.metadata[field] ?? '';
    if (given !== '' && given !== wanted)
      throw newBadRequest(
        field === 'name'
          ? `the name of the object (${given}) does not match the name on the URL (${wanted})`
          : 'the namespace of the provided object does not match the namespace sent on the request',
      );
  }
}

function validateExpiration(seconds: number): FieldError[] {
  const path = 'spec.expirationSeconds';
  if (seconds < EXPIRATION_SECONDS_MIN)
    return [fieldInvalid(path, seconds, 'may not specify a duration less than 10 minutes')];
  if (seconds > EXPIRATION_SECONDS_MAX)
    return [fieldInvalid(path, seconds, 'may not specify a duration larger than 2^32 seconds')];
  return [];
}

interface Bound {
  readonly bound?: BoundObject;
  readonly node?: { readonly name: string; readonly uid?: string };
}

async function findBound(account: Stored, { boundObjectRef }: TokenRequestSpec, store: StoredObjects): Promise<Bound> {
  if (boundObjectRef === undefined) return {};
  const { kind: boundKind = '', apiVersion = '', name = '', uid = '' } = boundObjectRef;
  const resource = apiVersion === 'v1' && Object.hasOwn(bindable, boundKind) ? bindable[boundKind] : undefined;
  if (resource === undefined)
    throw newBadRequest(
      `cannot bind token to object of type ${apiVersion === 'v1' ? '/v1' : apiVersion}, Kind=${boundKind}`,
    );
  const { name: accountName } = account.metadata;
  const namespace = namespaceOf(account);
  const scope = resource.namespaced ? namespace : '';
  const found = store.get(resource, scope, name) ?? (await store.getConsistent(resource, scope, name));
  if (found === undefined) throw newNotFound(resource, name);
  const pod = boundKind === 'Pod' ? (found as Pod) : undefined;
  if (pod !== undefined && pod.spec?.serviceAccountName !== accountName)
    throw newBadRequest(
      `cannot bind token for serviceaccount ${JSON.stringify(accountName)} to pod running with different serviceaccount name.`,
    );
  const realUid = found.metadata.uid;
  if (uid !== '' && uid !== realUid)
    throw newConflict(
      resource,
      name,
      `the UID in the bound object reference (${uid}) does not match the UID in record. The object might have been deleted and then recreated`,
    );
  const bound: BoundObject = { kind: boundKind as BoundObject['kind'], name, uid: realUid };
  const nodeName = pod?.spec?.nodeName ?? '';
  if (nodeName === '') return { bound };
  const node: Node | undefined = store.get(nodes, '', nodeName);
  const nodeUid = node?.metadata.uid;
  return { bound, node: { name: nodeName, ...(nodeUid === undefined ? {} : { uid: nodeUid }) } };
}
