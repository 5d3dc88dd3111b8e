import type { MainOptions } from '@naru/component';
import { EtcdClient } from '@naru/etcd-client';
import type { ApiserverStartOptions } from './config.ts';
import { apiserverFlags, toOptions, warnOfIgnoredSettings } from './flags.ts';
import { start } from './server.ts';
import { readableKeys } from './storage/readable-keys.ts';

/** How long --list-readable-keys waits for a store that is starting. */
const STORE_START_MS = 60_000;

async function printReadableKeys(options: ApiserverStartOptions): Promise<void> {
  const { etcdServers: endpoints, etcdTls: tls } = options;
  await using client = new EtcdClient({ endpoints, tls, waitForReadyMs: STORE_START_MS });
  for await (const keys of readableKeys(client, options))
    await new Promise((done) => process.stdout.write(keys.map((key) => `${key}\n`).join(''), done));
}

export const program: MainOptions<typeof apiserverFlags> = {
  name: 'kube-apiserver',
  description: 'Serves the Kubernetes API from an etcd v3 store.',
  flags: apiserverFlags,
  async start(values, environment) {
    warnOfIgnoredSettings(values, environment.logger);
    const options = await toOptions(values);
    if (values['list-readable-keys']) await printReadableKeys(options);
    if (values['check-config'] || values['list-readable-keys'])
      return { ended: Promise.resolve(), [Symbol.asyncDispose]: async () => {} };
    return await start(options, environment);
  },
};
