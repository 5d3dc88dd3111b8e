/** Parses the AuthorizationConfiguration of `--authorization-config`, which is reloaded when the file changes. */
import { CelError } from '@naru/cel';
import { parseDuration } from '@naru/component';
import { fieldError, parseConfiguration, type ConfigurationFile, type ValueOf } from '@naru/component/configuration';
import { readReviewWebhookConfig } from '../webhook/review-webhook.ts';
import { compileCondition } from '../webhook/typed-expression.ts';
import { authorizationConfigSchema, type webhook as webhookSchema } from './authorization-config-schema.ts';
import type { LocalMode } from './cluster-authorizer.ts';
import type { WebhookAuthorizerOptions } from './webhook-authorizer.ts';

export const AUTHORIZATION_CONFIG = 'authorization-config';

export type AuthorizerConfig = LocalMode | WebhookAuthorizerOptions;

export interface AuthorizationConfig extends ConfigurationFile {
  readonly authorizers: readonly AuthorizerConfig[];
}

const TIMEOUT_MAX_MS = 30_000;
const DEFAULT_AUTHORIZED_TTL_MS = 300_000;
const DEFAULT_UNAUTHORIZED_TTL_MS = 30_000;

const invalid = (field: string, why: string): Error => fieldError(`--${AUTHORIZATION_CONFIG}`, field, why);

/** Also reads the webhooks' kubeconfig files. @throws UsageError with the path of the invalid field. */
export async function parseAuthorizationConfig(text: string): Promise<readonly AuthorizerConfig[]> {
  const { authorizers = [] } = parseConfiguration(text, authorizationConfigSchema, {
    flag: AUTHORIZATION_CONFIG,
    kind: 'AuthorizationConfiguration',
    apiVersions: ['apiserver.config.k8s.io/v1', 'apiserver.config.k8s.io/v1beta1'],
  });
  if (authorizers.length === 0)
    throw invalid('authorizers', 'Required value: at least one authorization mode must be defined');
  const all: AuthorizerConfig[] = [];
  const names = new Set<string>();
  for (const [i, { type, name, webhook }] of authorizers.entries()) {
    const at = `authorizers[${i}]`;
    if (names.has(name)) throw invalid(`${at}.name`, `Duplicate value: ${JSON.stringify(name)}`);
    names.add(name);
    if (type === 'Webhook') {
      if (webhook === undefined) throw invalid(`${at}.webhook`, 'Required value: required when type=Webhook');
      all.push(await readWebhook(webhook, `${at}.webhook`));
    } else {
      if (webhook !== undefined)
        throw invalid(`${at}.webhook`, 'Invalid value: may only be specified when type=Webhook');
      if (all.includes(type)) throw invalid(`${at}.type`, `Duplicate value: ${JSON.stringify(type)}`);
      all.push(type);
    }
  }
  return all;
}

async function readWebhook(webhook: ValueOf<typeof webhookSchema>, at: string): Promise<WebhookAuthorizerOptions> {
  const { cacheAuthorizedRequests = true, cacheUnauthorizedRequests = true, matchConditions = [] } = webhook;
  const timeoutMs = parseDuration(webhook.timeout) ?? 0;
  if (timeoutMs <= 0 || timeoutMs > TIMEOUT_MAX_MS)
    throw invalid(`${at}.timeout`, `Invalid value: must be > 0s and <= ${TIMEOUT_MAX_MS / 1000}s`);
  const ttl = (name: 'authorizedTTL' | 'unauthorizedTTL', fallbackMs: number): number => {
    const ms = (parseDuration(webhook[name] ?? '') ?? 0) || fallbackMs;
    if (ms <= 0) throw invalid(`${at}.${name}`, 'Invalid value: must be > 0s');
    return ms;
  };
  const authorizedTtlMs = ttl('authorizedTTL', DEFAULT_AUTHORIZED_TTL_MS);
  const unauthorizedTtlMs = ttl('unauthorizedTTL', DEFAULT_UNAUTHORIZED_TTL_MS);
  return {
    version: webhook.subjectAccessReviewVersion,
    timeoutMs,
    failurePolicy: webhook.failurePolicy,
    authorizedTtlMs: cacheAuthorizedRequests ? authorizedTtlMs : 0,
    unauthorizedTtlMs: cacheUnauthorizedRequests ? unauthorizedTtlMs : 0,
    conditions: matchConditions.map(({ expression }, i) =>
      readCondition(expression, `${at}.matchConditions[${i}].expression`),
    ),
    webhook: await readReviewWebhookConfig(AUTHORIZATION_CONFIG, webhook.connectionInfo.kubeConfigFile),
  };
}

function readCondition(expression: string, at: string): NonNullable<WebhookAuthorizerOptions['conditions']>[number] {
  try {
    // These conditions have no name, so error messages quote the expression, as upstream.
    return { name: expression, program: compileCondition(expression, 'request', 'V1SubjectAccessReviewSpec') };
  } catch (error) {
    if (!(error instanceof CelError)) throw error;
    throw invalid(at, `Invalid value: ${JSON.stringify(expression)}: ${error.message}`);
  }
}
