import { runMain, warnOfIgnoredGates } from '@naru/component';
import { excludedCIDRs, flags, toOptions } from './flags.ts';
import { cleanUpAllModes } from './kernel-state.ts';
import { start } from './server.ts';

void runMain({
  name: 'kube-proxy',
  description: 'Forwards Service traffic on this node to the endpoints of each Service.',
  flags,
  async start(values, environment) {
    warnOfIgnoredGates(values['feature-gates'], environment.logger);
    if (values.cleanup) {
      await cleanUpAllModes(await excludedCIDRs(values, environment.logger));
      process.exit(0);
    }
    let isInterrupted = false;
    process.once('SIGINT', () => (isInterrupted = true));
    const { announce, ...options } = await toOptions(values, environment);
    return await start(
      { ...options, announce: announce && { ...announce, isLeaving: () => isInterrupted } },
      environment,
    );
  },
});
