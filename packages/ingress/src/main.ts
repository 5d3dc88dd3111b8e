import { runMain } from '@naru/component';
import { flags, toOptions } from './flags.ts';
import { start } from './server.ts';

void runMain({
  name: 'ingress',
  description: 'Ingress controller: routes HTTP requests to Services according to Ingresses and HTTPRoutes.',
  flags,
  start: async (values, environment) => await start(await toOptions(values, environment), environment),
});
