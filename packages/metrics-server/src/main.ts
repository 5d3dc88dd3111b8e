import { runMain } from '@naru/component';
import { flags, toOptions } from './flags.ts';
import { start } from './server.ts';

void runMain({
  name: 'metrics-server',
  description: 'Serves the CPU and memory usage of nodes and pods (metrics.k8s.io) for kubectl top and autoscaling.',
  flags,
  start: async (values, environment) => await start(await toOptions(values, environment), environment),
});
