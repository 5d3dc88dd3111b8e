/** The kinds that make the API server call another server, and where each says how. */
import {
  apiServices,
  customResourceDefinitions,
  mutatingWebhookConfigurations,
  validatingWebhookConfigurations,
  type Resource,
  type Stored,
} from '@naru/api';
import type { Client } from '@naru/client';

interface ClientConfig {
  caBundle?: string;
  readonly service?: { readonly namespace: string; readonly name: string; readonly port?: number };
}

interface Caller extends Stored {
  readonly webhooks?: readonly { readonly clientConfig: ClientConfig }[];
  readonly spec?: ClientConfig & {
    readonly conversion?: { readonly webhook?: { readonly clientConfig?: ClientConfig } };
  };
}

export const callingResources: readonly Resource[] = [
  mutatingWebhookConfigurations,
  validatingWebhookConfigurations,
  customResourceDefinitions,
  apiServices,
];

/** The Services that the API server calls. */
export async function calledServices(client: Client): Promise<readonly NonNullable<ClientConfig['service']>[]> {
  const configs = await Promise.all(
    callingResources.map(async (resource) =>
      (await client.list(resource)).items.flatMap((each) => clientConfigsOf(resource, each)),
    ),
  );
  return configs.flat().flatMap(({ service }) => service ?? []);
}

/** @returns parts of the object itself, not copies */
export function clientConfigsOf(resource: Resource, { webhooks = [], spec }: Caller): readonly ClientConfig[] {
  const own = resource === apiServices ? spec : spec?.conversion?.webhook?.clientConfig;
  return [...webhooks.map(({ clientConfig }) => clientConfig), ...(own === undefined ? [] : [own])];
}
