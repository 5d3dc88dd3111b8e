import { newProcessRegistry, RestClientMetrics, type Environment, type Registry } from '@naru/component';
import { RestClient, type RestClientOptions } from './rest-client.ts';
import { SharedInformerFactory } from './shared-informer-factory.ts';
import { withoutManagedFields } from './shared-informer.ts';

/** Creates a component's metrics registry, its API client and its informers. `cleanup` disposes of them. */
export function connectComponent(
  cleanup: AsyncDisposableStack,
  api: RestClientOptions,
  { clock, random, logger }: Pick<Environment, 'clock' | 'random' | 'logger'>,
  transform = withoutManagedFields,
): { readonly registry: Registry; readonly client: RestClient; readonly informers: SharedInformerFactory } {
  const registry = newProcessRegistry();
  const client = cleanup.use(new RestClient({ ...api, clock, metrics: new RestClientMetrics(registry) }));
  const informers = cleanup.use(new SharedInformerFactory({ client, clock, random, logger, transform }));
  return { registry, client, informers };
}
