import { warnOfIgnoredGates, type MainOptions } from '@naru/component';
import { controllerManagerFlags, legacyTokenGate, toOptions } from './flags.ts';
import { start } from './server.ts';

export const program: MainOptions<typeof controllerManagerFlags> = {
  name: 'kube-controller-manager',
  description: 'Runs the controllers that reconcile the cluster with its desired state.',
  flags: controllerManagerFlags,
  async start(values, environment) {
    warnOfIgnoredGates(values['feature-gates'], environment.logger, [legacyTokenGate]);
    return await start(await toOptions(values, environment), environment);
  },
};
