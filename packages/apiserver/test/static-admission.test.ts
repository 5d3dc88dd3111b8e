/** Admission policies from a directory of manifests. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf, parseFlags } from '@naru/component';
import { eventually } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { apiserverFlags, toOptions } from '../src/index.ts';
import { ApiFixture, startVirtualStore } from './api-fixture.ts';

const type = (kind: string): string => `apiVersion: admissionregistration.k8s.io/v1, kind: ${kind}`;
const policy = (refused: string, name = 'p.static.k8s.io', more = ''): string => `
{${type('ValidatingAdmissionPolicy')}, metadata: {name: ${name}}, spec: {${more}
  matchConstraints: {resourceRules: [{operations: [CREATE], apiGroups: ['*'], apiVersions: [v1], resources: ['*']}]},
  validations: [{expression: "object.metadata.name != '${refused}'"}]}}
---
{${type('ValidatingAdmissionPolicyBinding')}, metadata: {name: ${name}}, spec: {policyName: ${name}, validationActions: [Deny]}}
`;

async function configOf(dir: string) {
  const configuration = `{apiVersion: apiserver.config.k8s.io/v1, kind: ValidatingAdmissionPolicyConfiguration, staticManifestsDir: '${dir}'}`;
  const path = join(dir, 'config');
  writeFileSync(
    path,
    `{apiVersion: apiserver.config.k8s.io/v1, kind: AdmissionConfiguration, plugins: [{name: ValidatingAdmissionPolicy, configuration: ${configuration}}]}`,
  );
  const flags = parseFlags(apiserverFlags, [
    '--etcd-servers=http://127.0.0.1:1',
    `--admission-control-config-file=${path}`,
  ]);
  return (await toOptions(flags)).admissionConfig;
}

await t.test(
  'a static policy applies at once, also to the admission configuration, and is not in the API',
  slow,
  async (t) => {
    await using store = await startVirtualStore();
    await using api = await ApiFixture.start(store, {
      admissionConfig: await configOf(t.testdir({ 'p.yaml': policy('bad') })),
    });
    const create = async (path: string, name: string) =>
      await api.request('POST', path, { body: { metadata: { name } } });
    const [configMaps, group] = ['/api/v1/namespaces/default/configmaps', '/apis/admissionregistration.k8s.io/v1'];
    t.equal((await create(configMaps, 'good')).status, 201);
    for (const path of [configMaps, `${group}/validatingwebhookconfigurations`])
      t.match((await create(path, 'bad')).body.message, /with binding 'p\.static\.k8s\.io' denied/u);
    t.same((await api.request('GET', `${group}/validatingadmissionpolicies`)).body.items, []);
    t.match((await create(`${group}/validatingwebhookconfigurations`, 'w.static.k8s.io')).body, {
      code: 422,
      message: /reserved/u,
    });
  },
);

await t.test('a changed manifest replaces the policy without a restart', async (t) => {
  const dir = t.testdir({ 'p.yaml': policy('first') });
  await using store = await startVirtualStore();
  await using api = await ApiFixture.start(store, { admissionConfig: await configOf(dir) });
  const statusOf = async (name: string): Promise<number> =>
    (await api.request('POST', '/api/v1/namespaces/default/configmaps?dryRun=All', { body: { metadata: { name } } }))
      .status;
  t.same([await statusOf('first'), await statusOf('second')], [422, 201]);
  writeFileSync(join(dir, 'p.yaml'), policy('second'));
  await eventually(async () => {
    await store.clock.advance(1000);
    return (await statusOf('first')) === 201;
  });
  t.equal(await statusOf('second'), 422);
});

for (const [text, why] of [
  [policy('a', 'p'), 'must have a name ending with ".static.k8s.io"'],
  [policy('a', undefined, 'paramKind: {apiVersion: v1, kind: ConfigMap},'), 'spec.paramKind is not supported'],
  [`${policy('a')}---${policy('b')}`, 'duplicate ValidatingAdmissionPolicy'],
  [policy('a', undefined, 'typo: 1,'), 'unknown field "spec.typo"'],
  ['{apiVersion: v1, kind: Secret}', 'may be here'],
] as const)
  await t.test(`the server does not start with a manifest that gives: ${why}`, async (t) => {
    const message = await configOf(t.testdir({ 'p.yaml': text })).then(() => '', messageOf);
    t.ok(message.includes(why), message);
  });
