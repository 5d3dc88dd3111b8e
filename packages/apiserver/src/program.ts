import type { MainOptions } from '@naru/component';
import { apiserverFlags, toOptions, warnOfIgnoredSettings } from './flags.ts';
import { start } from './server.ts';

export const program: MainOptions<typeof apiserverFlags> = {
  name: 'kube-apiserver',
  description: 'Serves the Kubernetes API from an etcd v3 store.',
  flags: apiserverFlags,
  async start(values, environment) {
    warnOfIgnoredSettings(values, environment.logger);
    const options = await toOptions(values);
    if (values['check-config']) return { ended: Promise.resolve(), [Symbol.asyncDispose]: async () => {} };
    return await start(options, environment);
  },
};
