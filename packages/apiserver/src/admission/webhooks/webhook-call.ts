/** Matches one admission webhook against a request, calls it and interprets its response. */
import {
  namespaces,
  newBadRequest,
  newForbidden,
  newInternalError,
  StatusError,
  type Model,
  type Status,
} from '@naru/api';
import { CelError, toCel } from '@naru/cel';
import { messageOf } from '@naru/component';
import type { Authorizer } from '../../authorization/authorizer.ts';
import {
  expressionAuthorizer,
  ignoringCelErrors,
  withWebhookDecisions,
} from '../../authorization/expression-authorizer.ts';
import type { StoredObjects } from '../../cache/stored-objects.ts';
import type { AdmissionAttributes } from '../../registry/admission.ts';
import { admissionRequestOf } from './admission-request.ts';
import { compileConditions, conditionsHold, type CompiledCondition } from '../../webhook/match-conditions.ts';
import { matchedResource } from './match-resources.ts';
import { inVersion } from './versioned-attributes.ts';
import type { WebhookClient } from '../../webhook/webhook-client.ts';

export type Webhook = Model<'V1MutatingWebhook'>;

export interface CompiledWebhook {
  readonly webhook: Webhook;
  readonly conditions: readonly CompiledCondition[];
}

export function compileWebhook(webhook: Webhook): CompiledWebhook {
  return { webhook, conditions: compileConditions(webhook.matchConditions) };
}

interface AdmissionResponse {
  readonly uid?: string;
  readonly allowed?: boolean;
  readonly status?: Partial<Status>;
  readonly patch?: string;
  readonly patchType?: string;
  readonly warnings?: readonly string[];
  readonly auditAnnotations?: Readonly<Record<string, string>>;
}

export interface WebhookCallOptions {
  readonly client: WebhookClient;
  readonly authorizer: Authorizer | undefined;
}

const DEFAULT_TIMEOUT_SECONDS = 10;
/** Longer warnings are truncated, as upstream does. */
const WARNING_CHARACTERS_MAX = 256;

/** The CEL variables that describe a request to the expressions of webhooks and policies. */
export function requestVariables(
  attributes: AdmissionAttributes,
  { authorizer, store }: { readonly authorizer: Authorizer | undefined; readonly store: StoredObjects },
): Record<string, unknown> {
  const request = admissionRequestOf(attributes, '');
  const { object, oldObject, options: _options, ...rest } = request;
  const { namespace, user, name, subresource } = attributes;
  const { group, resource } = attributes.resource;
  const asked = { group, resource, subresource, namespace, name };
  const namespaceObject = namespace === '' ? undefined : store.get(namespaces, '', namespace);
  return {
    object: toCel(object),
    oldObject: toCel(oldObject),
    request: toCel({ ...rest, options: request['options'] }),
    namespaceObject: toCel(namespaceObject),
    params: null,
    ...(authorizer === undefined ? {} : { authorizer: expressionAuthorizer(authorizer, user, asked) }),
  };
}

/** The request in the version that the webhook matches, or undefined if the webhook is to be skipped. @throws StatusError. */
export async function webhookAttributes(
  { webhook, conditions }: CompiledWebhook,
  attributes: AdmissionAttributes,
  { store, authorizer }: { readonly store: StoredObjects; readonly authorizer: Authorizer | undefined },
): Promise<AdmissionAttributes | undefined> {
  const matched = matchedResource({ ...webhook, rules: webhook.rules ?? [] }, attributes, store);
  if (matched === undefined) return undefined;
  const versioned = await inVersion(attributes, matched);
  const holds = (using: Authorizer | undefined): boolean =>
    conditionsHold(conditions, () => requestVariables(versioned, { authorizer: using, store }));
  const decided = await withWebhookDecisions(authorizer, (using) => ignoringCelErrors(() => holds(using)));
  try {
    return holds(decided) ? versioned : undefined;
  } catch (error) {
    if (!(error instanceof CelError)) throw error;
    if (webhook.failurePolicy === 'Ignore') return undefined;
    throw newForbidden(attributes.resource, attributes.name, error.message);
  }
}

/**
 * Returns the response if the webhook allows the request, or undefined if the call failed and failurePolicy is Ignore.
 * @throws StatusError if the webhook denies the request or cannot be called.
 */
export async function callWebhook(
  { webhook }: CompiledWebhook,
  attributes: AdmissionAttributes,
  options: WebhookCallOptions & { readonly store: StoredObjects },
): Promise<AdmissionResponse | undefined> {
  const { client, store } = options;
  const { name, sideEffects, failurePolicy } = webhook;
  if (attributes.dryRun && sideEffects !== 'None' && sideEffects !== 'NoneOnDryRun')
    throw newBadRequest(`admission webhook ${JSON.stringify(name)} does not support dry run`);
  const uid = client.newReviewUid();
  const reviewVersion = webhook.admissionReviewVersions.find((each) => each === 'v1' || each === 'v1beta1') ?? 'v1';
  const apiVersion = `admission.k8s.io/${reviewVersion}`;
  const review = { kind: 'AdmissionReview', apiVersion, request: admissionRequestOf(attributes, uid) };
  let response: AdmissionResponse;
  try {
    const timeoutMs = (webhook.timeoutSeconds ?? DEFAULT_TIMEOUT_SECONDS) * 1000;
    const call = client.post(webhook.clientConfig, review, { store, timeoutMs });
    const answer = await (attributes.waits?.measure(call) ?? call);
    response = checkReview(answer, { uid, apiVersion, isV1: reviewVersion === 'v1' });
  } catch (error) {
    const why = messageOf(error);
    if (failurePolicy === 'Ignore') return undefined;
    throw newInternalError(`failed calling webhook ${JSON.stringify(name)}: failed to call webhook: ${why}`, {
      cause: error,
    });
  }
  for (const warning of response.warnings ?? []) attributes.warn(warning.slice(0, WARNING_CHARACTERS_MAX));
  for (const [key, value] of Object.entries(response.auditAnnotations ?? {}))
    attributes.annotate?.(`${name}/${key}`, value);
  if (response.allowed !== true) throw deniedBy(name, response.status);
  return response;
}

function checkReview(
  answer: unknown,
  expected: { readonly uid: string; readonly apiVersion: string; readonly isV1: boolean },
): AdmissionResponse {
  const { kind, apiVersion, response } = (answer ?? {}) as {
    kind?: unknown;
    apiVersion?: unknown;
    response?: AdmissionResponse;
  };
  if (response === undefined) throw new Error('webhook response was absent');
  if (!expected.isV1) return response;
  if (kind !== 'AdmissionReview' || apiVersion !== expected.apiVersion)
    throw new Error(
      `expected webhook response of ${expected.apiVersion}, Kind=AdmissionReview, got ${String(apiVersion)}, Kind=${String(kind)}`,
    );
  if (response.uid !== expected.uid)
    throw new Error(`expected response.uid=${JSON.stringify(expected.uid)}, got ${JSON.stringify(response.uid ?? '')}`);
  return response;
}

function deniedBy(name: string, status: Partial<Status> = {}): StatusError {
  const denied = `admission webhook ${JSON.stringify(name)} denied the request`;
  const said = (status.message ?? '') === '' ? status.reason : status.message;
  return new StatusError({
    ...status,
    kind: 'Status',
    apiVersion: 'v1',
    metadata: {},
    status: 'Failure',
    message: said === undefined || said === '' ? `${denied} without explanation` : `${denied}: ${said}`,
    code: Math.max(status.code ?? 0, 400),
  });
}
