// 0.1.0-1-client.ts KUBECONFIG: a small operator, written against the packages of 0.1.0-1. If it stops working, mend the packages.
import { configMaps, isNotFound } from '@naru/api';
import { Controller, LeaderElector, loadKubeconfig, RestClient, SharedInformerFactory } from '@naru/client';
import { silentLogger, systemClock } from '@naru/component';

const [name, namespace] = ['crossing', 'default'];
const logger = silentLogger();
const say = (line: string): void => void process.stdout.write(`${line}\n`);
await using client = new RestClient(await loadKubeconfig(process.argv[2] ?? ''));
const informers = new SharedInformerFactory({ client, clock: systemClock, logger });
const maps = informers.informer(configMaps);
const stop = new AbortController();
const gone = Promise.withResolvers<void>();

const controller = new Controller({
  name,
  workers: 1,
  logger,
  reconcile: async (key, { signal }) => {
    const state = maps.get(namespace, key)?.data?.['state'] ?? 'gone';
    say(state);
    if (state === 'waiting')
      await client.patch(configMaps, key, 'merge', { data: { state: 'landed' } }, { namespace, signal });
    else if (state === 'landed') await client.delete(configMaps, key, { namespace, signal });
    else gone.resolve();
  },
});
const enqueue = ({ metadata }: { readonly metadata: { readonly name?: string } }): void => {
  if (metadata.name === name) controller.queue.add(name);
};
maps.addHandlers({ added: enqueue, updated: enqueue, deleted: enqueue });

const elector = new LeaderElector({ client, namespace, name, identity: 'compat', logger });
const ended = await elector.run(async (signal) => {
  informers.start(signal);
  await informers.synced({ signal });
  controller.start(signal);
  await client.create(configMaps, {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name, namespace },
    data: { state: 'waiting' },
  });
  await gone.promise;
  stop.abort(new Error('done'));
}, stop.signal);
say(ended);
say(`not found: ${await client.get(configMaps, name, { namespace }).then(() => false, isNotFound)}`);
