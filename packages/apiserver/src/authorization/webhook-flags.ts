import { UsageError, type FlagTable, type FlagValues } from '@naru/component';
import { readReviewWebhookConfig } from '../webhook/review-webhook.ts';
import type { WebhookAuthorizerOptions } from './webhook-authorizer.ts';

export const authorizationWebhookFlags = {
  'authorization-webhook-config-file': {
    type: 'string',
    default: '',
    description: 'Kubeconfig file for the authorization webhook (SubjectAccessReview).',
  },
  'authorization-webhook-version': {
    type: 'string',
    default: 'v1beta1',
    values: ['v1', 'v1beta1'],
    description: 'API version of the SubjectAccessReviews sent to the webhook.',
  },
  'authorization-webhook-cache-authorized-ttl': {
    type: 'duration',
    default: 300_000,
    description: "How long to cache the webhook's 'authorized' responses.",
  },
  'authorization-webhook-cache-unauthorized-ttl': {
    type: 'duration',
    default: 30_000,
    description: "How long to cache the webhook's 'unauthorized' responses.",
  },
} as const satisfies FlagTable;

/** Reads the webhook's options. Returns undefined unless the Webhook mode is enabled. @throws UsageError with the flag's name. */
export async function readAuthorizationWebhook(
  flags: FlagValues<typeof authorizationWebhookFlags>,
  modes: readonly string[],
): Promise<WebhookAuthorizerOptions | undefined> {
  const file = flags['authorization-webhook-config-file'];
  if (modes.includes('ABAC')) throw new UsageError('--authorization-mode: ABAC is not supported; use RBAC instead');
  if (!modes.includes('Webhook')) {
    if (file === '') return undefined;
    throw new UsageError('cannot specify --authorization-webhook-config-file without mode Webhook');
  }
  if (file === '') throw new UsageError("authorization-mode Webhook's authorization config file not passed");
  return {
    webhook: await readReviewWebhookConfig('authorization-webhook-config-file', file),
    version: flags['authorization-webhook-version'],
    authorizedTtlMs: flags['authorization-webhook-cache-authorized-ttl'],
    unauthorizedTtlMs: flags['authorization-webhook-cache-unauthorized-ttl'],
  };
}
