import { runMain } from '@naru/component';
import { apiserverFlags, toOptions } from './flags.ts';
import { start } from './server.ts';

void runMain({
  name: 'kube-apiserver',
  description: 'Serves the Kubernetes API from an etcd v3 store.',
  flags: apiserverFlags,
  start: async (values, environment) => await start(await toOptions(values), environment),
});
