import { runMain, warnOfIgnoredGates } from '@naru/component';
import { apiserverFlags, honoredGates, toOptions } from './flags.ts';
import { ignoredRuntimeConfig } from './runtime-config.ts';
import { start } from './server.ts';

void runMain({
  name: 'kube-apiserver',
  description: 'Serves the Kubernetes API from an etcd v3 store.',
  flags: apiserverFlags,
  async start(values, environment) {
    const { logger } = environment;
    warnOfIgnoredGates(values['feature-gates'], logger, honoredGates);
    const settings = ignoredRuntimeConfig(values['runtime-config']);
    if (settings.length > 0) logger.warn({ settings }, 'these --runtime-config settings have no effect');
    return await start(await toOptions(values), environment);
  },
});
