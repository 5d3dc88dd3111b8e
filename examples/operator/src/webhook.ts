import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import type {
  V1ValidatingWebhookConfiguration,
  AdmissionregistrationV1WebhookClientConfig,
} from '@kubernetes/client-node';
import { ferries, type Ferry } from './ferry.ts';

export interface WebhookOptions {
  readonly cert: string;
  readonly key: string;
  readonly host: string;
  /** 0 picks a free port. */
  readonly port: number;
  /** The only registry that a Ferry's image may come from. */
  readonly registry: string;
}

export interface Webhook {
  readonly port: number;
  stop(): Promise<void>;
}

interface AdmissionReview {
  readonly request: { readonly uid: string; readonly object: Ferry; readonly oldObject?: Ferry | null };
}

/** Serves the validating admission webhook for Ferries. */
export async function startWebhook({ cert, key, host, port, registry }: WebhookOptions): Promise<Webhook> {
  const server = createServer({ cert, key }, (request, response) => {
    json(request)
      .then((body) => JSON.stringify(review(body as AdmissionReview, registry)))
      .then((answer) => response.writeHead(200, { 'content-type': 'application/json' }).end(answer))
      .catch(() => response.writeHead(400).end('expected an AdmissionReview of a Ferry\n'));
  });
  await once(server.listen(port, host), 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    stop: async () => await server[Symbol.asyncDispose](),
  };
}

/** The object that makes the API server call the webhook. */
export function webhookConfiguration(
  clientConfig: AdmissionregistrationV1WebhookClientConfig,
): V1ValidatingWebhookConfiguration {
  const { group, version, plural } = ferries;
  return {
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingWebhookConfiguration',
    metadata: { name: 'ferry-operator' },
    webhooks: [
      {
        name: 'ferries.example.com',
        clientConfig,
        rules: [{ apiGroups: [group], apiVersions: [version], resources: [plural], operations: ['CREATE', 'UPDATE'] }],
        admissionReviewVersions: ['v1'],
        sideEffects: 'None',
      },
    ],
  };
}

function review({ request: { uid, object, oldObject } }: AdmissionReview, registry: string): object {
  const { image } = object.spec;
  // An unchanged image passes, so that the finalizer can be removed from a Ferry that is older than the rule.
  const allowed = image.startsWith(`${registry}/`) || image === oldObject?.spec.image;
  const status = allowed ? undefined : { code: 403, message: `image ${image} is not from ${registry}` };
  return { apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', response: { uid, allowed, status } };
}
