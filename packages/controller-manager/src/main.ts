import { runMain } from '@naru/component';
import { controllerManagerFlags } from './flags.ts';
import { startControllerManager } from './server.ts';

void runMain({
  name: 'kube-controller-manager',
  description: 'Runs the controllers that reconcile the cluster with its desired state.',
  flags: controllerManagerFlags,
  start: startControllerManager,
});
