import { runMain } from '@naru/component';
import { controllerManagerFlags, toOptions } from './flags.ts';
import { start } from './server.ts';

void runMain({
  name: 'kube-controller-manager',
  description: 'Runs the controllers that reconcile the cluster with its desired state.',
  flags: controllerManagerFlags,
  start: async (values, environment) => await start(await toOptions(values, environment), environment),
});
