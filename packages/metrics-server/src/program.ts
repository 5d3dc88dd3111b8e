import type { MainOptions } from '@naru/component';
import { flags, toOptions } from './flags.ts';
import { start } from './server.ts';

export const program: MainOptions<typeof flags> = {
  name: 'metrics-server',
  description: 'Serves the CPU and memory usage of nodes and pods (metrics.k8s.io) for kubectl top and autoscaling.',
  flags,
  start: async (values, environment) => await start(await toOptions(values, environment), environment),
};
