import { defaultStorageClassOf, storageClasses, volumeAnnotations } from '@naru/api';
import { settle } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { LocalVolumeProvisioner } from '../src/local-volume/local-volume-provisioner.ts';
import { Running } from './running.ts';

const start = async (createLocalStorageClass: 'at-start' | 'always' | 'never'): Promise<Running> =>
  await Running.start((context) => [new LocalVolumeProvisioner(context, 'standard')], { createLocalStorageClass });

async function classesAfterMinute(running: Running) {
  await settle();
  await running.clock.advance(60_000);
  await settle();
  return (await running.client.list(storageClasses)).items;
}

await t.test('the local StorageClass is created at the start, after each deletion, or never', async (t) => {
  for (const [when, expected] of [
    ['at-start', [1, 0]],
    ['always', [1, 1]],
    ['never', [0, 0]],
  ] as const) {
    await using running = await start(when);
    const before = await classesAfterMinute(running);
    for (const { metadata } of before) await running.client.delete(storageClasses, metadata.name);
    t.same([before.length, (await classesAfterMinute(running)).length], expected, when);
  }
});

await t.test("a restored StorageClass does not displace the user's default class", async (t) => {
  await using running = await start('always');
  await classesAfterMinute(running);
  const metadata = { name: 'users', annotations: { [volumeAnnotations.isDefaultClass]: 'true' } };
  await running.client.create(storageClasses, {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata,
    provisioner: 'example.com/p',
  });
  await running.client.delete(storageClasses, 'standard');
  const classes = await classesAfterMinute(running);
  t.same([classes.length, defaultStorageClassOf(classes)?.metadata.name], [2, 'users']);
});
