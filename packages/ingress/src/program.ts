import type { MainOptions } from '@naru/component';
import { flags, toOptions } from './flags.ts';
import { start } from './server.ts';

export const program: MainOptions<typeof flags> = {
  name: 'ingress',
  description: 'Ingress controller: routes HTTP requests to Services according to Ingresses and HTTPRoutes.',
  flags,
  start: async (values, environment) => await start(await toOptions(values, environment), environment),
};
