import { runMain, systemClock } from '@naru/component';
import { readConfig } from './config.ts';
import { checkStoreEndpoints } from './endpoint-check.ts';
import { apiserverFlags } from './flags.ts';
import { ApiServer } from './server.ts';

void runMain({
  name: 'kube-apiserver',
  description: 'Serves the Kubernetes API from an etcd v3 store.',
  flags: apiserverFlags,
  async start(flags, { logger, signal }) {
    const config = await readConfig(flags);
    const server = new ApiServer({ config, logger, clock: systemClock, random: Math.random });
    // Beside the start, which waits for the store for as long as it takes.
    const unusable = new AbortController();
    const starting = AbortSignal.any([signal, unusable.signal]);
    checkStoreEndpoints({ config, logger, clock: systemClock }, signal).catch((error: unknown) =>
      unusable.abort(error),
    );
    try {
      await server.start(starting);
    } catch (error) {
      await server[Symbol.asyncDispose]();
      throw error;
    }
    return server;
  },
});
