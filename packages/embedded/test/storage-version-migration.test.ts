import t from '@naru/testkit/tap';
import { startYamlCluster } from './yaml-cluster.ts';

const { cluster, send, get, conditionOf } = await startYamlCluster(t);

const migrations = '/apis/storagemigration.k8s.io/v1/storageversionmigrations';
const migrate = async (name: string, resource: string) =>
  await send('POST', migrations, `{metadata: {name: ${name}}, spec: {resource: ${resource}}}`);

await t.test(
  'a StorageVersionMigration rewrites custom resources, so that their old version can be removed',
  async (t) => {
    const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';
    const version = (name: string, storage: boolean) =>
      `{name: ${name}, served: true, storage: ${storage}, schema: {openAPIV3Schema: {type: object}}}`;
    await send(
      'POST',
      definitions,
      `{metadata: {name: as.t.example},
    spec: {group: t.example, scope: Namespaced, names: {plural: as, kind: A}, versions: [${version('v1', true)}]}}`,
    );
    const create = async (name: string) =>
      await send(
        'POST',
        '/apis/t.example/v1/namespaces/default/as',
        `{apiVersion: t.example/v1, kind: A, metadata: {name: ${name}}}`,
      );
    const setVersions = async (...all: string[]) =>
      await send('PATCH', `${definitions}/as.t.example`, `spec: {versions: [${all.join()}]}`);
    const old = await create('old');
    await setVersions(version('v1', false), version('v2', true));
    const recent = await create('recent');
    await t.rejects(setVersions(version('v2', true)), { message: /storedVersions/u });
    await migrate('as', '{group: t.example, resource: as}');
    t.match((await get(`${migrations}/as`)).status.conditions, [
      { type: 'Running', status: 'False' },
      { type: 'Succeeded', status: 'True' },
    ]);
    t.same((await get(`${definitions}/as.t.example`)).status['storedVersions'], ['v2']);
    t.match(await conditionOf(`${definitions}/as.t.example`, 'StorageMigrating'), {
      status: 'False',
      reason: 'MigrationSucceeded',
    });
    const versions = (await get('/apis/t.example/v2/as')).items.map(({ metadata }) => metadata.resourceVersion);
    t.not(versions[0], old.metadata.resourceVersion);
    t.equal(versions[1], recent.metadata.resourceVersion, 'an object in the storage version is not written');
    await t.resolves(setVersions(version('v2', true)));
  },
);

await t.test('a StorageVersionMigration of a resource that cannot be migrated fails', async (t) => {
  await migrate('reviews', '{group: authentication.k8s.io, resource: tokenreviews}');
  await migrate('unknown', '{group: t.example, resource: bs}');
  t.match(await conditionOf(`${migrations}/reviews`, 'Failed'), { status: 'True', message: /does not support/u });
  t.equal(await conditionOf(`${migrations}/unknown`, 'Failed'), undefined, 'the resource may yet appear');
  await cluster.advance('3m');
  t.match(await conditionOf(`${migrations}/unknown`, 'Failed'), { message: 'resource does not exist in discovery' });
});
