import {
  applyJsonPatch,
  equalJson,
  mutatingWebhookConfigurations,
  newInternalError,
  parseJson,
  type JsonObject,
} from '@naru/api';
import { messageOf } from '@naru/component';
import type { StoredObjects } from '../../cache/stored-objects.ts';
import { isReview, type AdmissionAttributes } from '../../registry/admission.ts';
import { snapshotOf, type DynamicMutation } from '../reinvocation.ts';
import { applyMutatedObject } from './mutated-object.ts';
import { applyVersionedMutation } from './versioned-attributes.ts';
import { callWebhook, webhookAttributes, type CompiledWebhook, type WebhookCallOptions } from './webhook-call.ts';
import { WebhookSource } from './webhook-source.ts';
import { withStatic, type StaticManifests } from '../static-manifests.ts';

/**
 * Calls the webhooks of MutatingWebhookConfigurations sequentially. A webhook with `reinvocationPolicy: IfNeeded` is called again
 * if the object changed after its first call.
 */
export function mutatingWebhooks(options: WebhookCallOptions, manifests?: StaticManifests): DynamicMutation {
  const list = withStatic(manifests, () => new WebhookSource(mutatingWebhookConfigurations));
  return {
    name: 'MutatingAdmissionWebhook',
    handles: (_operation, resource) => !isReview(resource),
    async begin(attributes, store) {
      const webhooks = list(store, attributes.resource);
      const seen = new Map<CompiledWebhook, string>();
      let changed = false;
      for (const webhook of webhooks) changed = (await invoke(webhook, attributes, store, seen)) || changed;
      return {
        changed,
        async reinvoke() {
          for (const webhook of webhooks) {
            const before = seen.get(webhook);
            if (before !== undefined && before !== snapshotOf(attributes))
              await invoke(webhook, attributes, store, seen);
          }
        },
      };
    },
  };

  /** Calls the webhook if it matches the request. Returns whether it changed the object. */
  async function invoke(
    webhook: CompiledWebhook,
    attributes: AdmissionAttributes,
    store: StoredObjects,
    seen: Map<CompiledWebhook, string>,
  ): Promise<boolean> {
    const versioned = await webhookAttributes(webhook, attributes, { ...options, store });
    if (versioned === undefined) return false;
    const response = await callWebhook(webhook, versioned, { ...options, store });
    const changed = patchObject(webhook.webhook.name, versioned, response);
    if (changed) await applyVersionedMutation(attributes, versioned);
    if (webhook.webhook.reinvocationPolicy === 'IfNeeded') seen.set(webhook, snapshotOf(attributes));
    return changed;
  }
}

function patchObject(
  name: string,
  attributes: AdmissionAttributes,
  response: { readonly patch?: string; readonly patchType?: string } | undefined,
): boolean {
  const { object } = attributes;
  if (response?.patch === undefined || response.patch === '' || object === undefined) return false;
  if (response.patchType !== undefined && response.patchType !== 'JSONPatch')
    throw newInternalError(`admission webhook ${JSON.stringify(name)}: webhook returned an unsupported patchType`);
  let patched: JsonObject;
  try {
    const patch = parseJson(Buffer.from(response.patch, 'base64').toString());
    patched = applyJsonPatch(object, patch);
  } catch (error) {
    throw newInternalError(messageOf(error), { cause: error });
  }
  if (equalJson(patched, object)) return false;
  applyMutatedObject(attributes, patched);
  return true;
}
