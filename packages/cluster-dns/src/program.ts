import type { MainOptions } from '@naru/component';
import { flags, toOptions } from './flags.ts';
import { start } from './server.ts';

export const program: MainOptions<typeof flags> = {
  name: 'cluster-dns',
  description: 'Serves DNS records for the Services and pods of the cluster.',
  flags,
  start: async (values, environment) => await start(await toOptions(values, environment), environment),
};
