import { runMain } from '@naru/component';
import { flags, toOptions } from './flags.ts';
import { start } from './server.ts';

void runMain({
  name: 'kube-scheduler',
  description: 'Assigns pending pods to nodes.',
  flags,
  start: async (values, environment) => await start(await toOptions(values, environment), environment),
});
