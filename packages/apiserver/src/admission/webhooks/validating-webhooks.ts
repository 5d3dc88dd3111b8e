import { validatingWebhookConfigurations } from '@naru/api';
import { isReview, type AdmissionAttributes, type AdmissionPlugin } from '../../registry/admission.ts';
import { callWebhook, webhookAttributes, type CompiledWebhook, type WebhookCallOptions } from './webhook-call.ts';
import { WebhookSource } from './webhook-source.ts';
import { withStatic, type StaticManifests } from '../static-manifests.ts';

/** Calls the webhooks of ValidatingWebhookConfigurations in parallel. Any of them can reject the request. */
export function validatingWebhooks(options: WebhookCallOptions, manifests?: StaticManifests): AdmissionPlugin {
  const list = withStatic(manifests, () => new WebhookSource(validatingWebhookConfigurations));
  return {
    name: 'ValidatingAdmissionWebhook',
    handles: (_operation, resource) => !isReview(resource),
    async validate(attributes, store) {
      const webhooks = list(store, attributes.resource);
      if (webhooks.length === 0) return;
      // Evaluate the match criteria of all webhooks before calling any.
      const matching: { webhook: CompiledWebhook; versioned: AdmissionAttributes }[] = [];
      for (const webhook of webhooks) {
        const versioned = await webhookAttributes(webhook, attributes, { ...options, store });
        if (versioned !== undefined) matching.push({ webhook, versioned });
      }
      const results = await Promise.allSettled(
        matching.map(async ({ webhook, versioned }) => callWebhook(webhook, versioned, { ...options, store })),
      );
      for (const result of results) if (result.status === 'rejected') throw result.reason;
    },
  };
}
