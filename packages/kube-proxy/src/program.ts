import { StopRequest, warnOfIgnoredGates, type MainOptions } from '@naru/component';
import { excludedCIDRs, flags, toOptions } from './flags.ts';
import { cleanUpAllModes } from './kernel-state.ts';
import { start } from './server.ts';

export const program: MainOptions<typeof flags> = {
  name: 'kube-proxy',
  description: 'Forwards Service traffic on this node to the endpoints of each Service.',
  flags,
  async start(values, environment) {
    warnOfIgnoredGates(values['feature-gates'], environment.logger);
    if (values.cleanup) {
      await cleanUpAllModes(await excludedCIDRs(values, environment.logger));
      process.exit(0);
    }
    const { signal } = environment;
    const isLeaving = (): boolean => signal.reason instanceof StopRequest && signal.reason.signal === 'SIGINT';
    const { announce, ...options } = await toOptions(values, environment);
    return await start({ ...options, announce: announce && { ...announce, isLeaving } }, environment);
  },
};
