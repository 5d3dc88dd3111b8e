import { warnOfIgnoredGates, type MainOptions } from '@naru/component';
import { flags, toOptions } from './flags.ts';
import { start } from './server.ts';

export const program: MainOptions<typeof flags> = {
  name: 'kube-scheduler',
  description: 'Assigns pending pods to nodes.',
  flags,
  async start(values, environment) {
    warnOfIgnoredGates(values['feature-gates'], environment.logger);
    return await start(await toOptions(values, environment), environment);
  },
};
