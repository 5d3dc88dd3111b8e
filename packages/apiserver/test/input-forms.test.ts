// Common variants of request bodies and files from users, editors and clients. Each is parsed correctly, or rejected with a
// message that says why.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { parseFlags } from '@naru/component';
import type { ApiserverConfig } from '../src/config.ts';
import { apiserverFlags, toOptions } from '../src/flags.ts';
import { readReviewWebhookConfig } from '../src/webhook/review-webhook.ts';
import { parseAuditPolicy } from '../src/audit/audit-policy.ts';
import { parseTokenFile } from '../src/authentication/token-file-authenticator.ts';
import { requestInfoOf, splitUrl } from '../src/request/request-info.ts';
import { parseEncryptionConfig } from '../src/storage/encryption/encryption-config.ts';
import { ApiFixture, startVirtualStore, type Answer } from './api-fixture.ts';

const configMap = (name: string, value: string): string =>
  `apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: ${name}\ndata:\n  a: ${value}\n`;
const pod = (name: string, spec: string): string =>
  `apiVersion: v1\nkind: Pod\nmetadata: {name: ${name}}\nspec:\n  ${spec}\n  containers: [{name: c, image: busybox}]\n`;

await t.test('request bodies accept YAML 1.1 scalars, merge keys and Unicode encodings', async (t) => {
  await using store = await startVirtualStore();
  await using api = await ApiFixture.start(store);
  const send = async (
    resource: string,
    raw: string | Buffer,
    { type = 'application/yaml', query = '' } = {},
  ): Promise<Answer> => await api.request('POST', `/api/v1/namespaces/default/${resource}${query}`, { raw, type });

  const octal = await send('pods', pod('octal', 'volumes: [{name: v, configMap: {name: m, defaultMode: 0400}}]'));
  t.match(octal.body.spec, { volumes: [{ configMap: { defaultMode: 256 } }] }, 'octals');
  const yes = await send('pods', pod('yesno', 'hostNetwork: no\n  shareProcessNamespace: yes'));
  t.equal(yes.status, 201, yes.text);
  t.match(yes.body.spec, { shareProcessNamespace: true }, 'booleans');
  const merge = await send(
    'configmaps',
    'apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: merge\n  labels: &l {app: a}\n  annotations:\n    <<: *l\n    more: b\n',
  );
  t.match(merge.body.metadata, { annotations: { app: 'a', more: 'b' } }, 'merge keys');
  const utf16 = await send('configmaps', Buffer.from(`\ufeff${configMap('utf16', 'é')}`, 'utf16le'));
  t.match(utf16.body.data, { a: 'é' }, 'UTF-16 with a byte-order mark');
  const cr = await send('configmaps', configMap('cr', 'b').replaceAll('\n', '\r'));
  t.match(cr.body.data, { a: 'b' }, 'lines that end in CR');

  const latin = await send('configmaps', Buffer.from(configMap('latin', 'café'), 'latin1'));
  t.match(latin, { status: 400, body: { message: /invalid UTF-8 in line 6/u } }, 'a Windows code page');
  const mark = await send('configmaps', `\ufeff${JSON.stringify({ metadata: { name: 'bom' } })}`, {
    type: 'application/json',
  });
  t.match(mark, { status: 400, body: { message: /JSON has no byte-order mark/u } }, 'JSON after a byte-order mark');

  const twice = `${configMap('twice', 'b')}  a: c\n`;
  const strict = await send('configmaps', twice, { query: '?fieldValidation=Strict' });
  t.match(strict, {
    status: 400,
    body: { message: /strict decoding error: yaml: unmarshal errors:\n {2}line 7: key "a" already set in map/u },
  });
  const warned = await send('configmaps', twice);
  t.match(warned, { status: 201, body: { data: { a: 'c' } } });
  t.match(warned.headers.get('warning'), /"line 7: key \\"a\\" already set in map"/u);
  const apply = async (raw: string, query: string): Promise<Answer> =>
    await api.request('PATCH', `/api/v1/namespaces/default/configmaps/applied?fieldManager=m${query}`, {
      raw,
      type: 'application/apply-patch+yaml',
    });
  const again = `${configMap('applied', 'no')}  a: 'off'\n`;
  t.match(await apply(again, '&fieldValidation=Strict'), { status: 400, body: { message: /already set in map/u } });
  t.match(await apply(again, ''), { status: 201, body: { data: { a: 'off' } } });
  t.match(
    await apply('{apiVersion: v1, kind: ConfigMap, data: {b: c}}', '&force=False'),
    { status: 200 },
    'flow-style YAML that is not JSON',
  );

  const yaml = await api.request('GET', '/api/v1/namespaces/default/configmaps/applied', {
    headers: { accept: 'application/yaml' },
  });
  t.match(yaml.text, /^ {2}b: c$/mu);
});

await t.test('a boolean query parameter is false only for false or 0', (t) => {
  const verbOf = (query: string): string => {
    const url = splitUrl(`/api/v1/pods${query}`);
    return requestInfoOf('GET', url.path, url.query).verb;
  };
  // Upstream's rule: only `false` in any case and `0` are false.
  for (const value of ['False', 'false', 'FALSE', '0']) t.equal(verbOf(`?watch=${value}`), 'list', value);
  for (const value of ['True', 'true', '1', '']) t.equal(verbOf(`?watch=${value}`), 'watch', value);
  t.equal(verbOf(''), 'list');
  t.end();
});

await t.test('audit policies are parsed and validated as upstream', (t) => {
  const policy = (text: string): string => `apiVersion: audit.k8s.io/v1\nkind: Policy\n${text}`;
  const none = {
    path: '/api/v1/secrets',
    group: '',
    version: 'v1',
    namespace: '',
    name: '',
    subresource: '',
    rest: '',
  };
  const info = { ...none, isResourceRequest: true, isInNamespace: false, verb: 'list', resource: 'secrets' };
  const decide = (text: string): unknown => parseAuditPolicy(policy(text)).decide(info, { name: 'joe', groups: [] });
  t.match(decide('omitManagedFields: no\nomitStages:\nrules: [{level: Metadata, omitStages: , users: }]'), {
    level: 'Metadata',
    omitManagedFields: false,
  });
  const refused: readonly (readonly [string, string])[] = [
    ['rules: [{level: None, users: "system:kube-proxy"}]', 'rules[0].users: must be a list'],
    ['rules: [{level: None, user: [joe]}]', 'strict decoding error: unknown field "rules[0].user"'],
    ['rules: [{level: None, resources: services}]', 'rules[0].resources: must be a list'],
    ['rules: [{level: None, resources: [services]}]', 'rules[0].resources[0]: must be an object'],
  ];
  for (const [text, message] of refused)
    t.throws(() => decide(text), { name: 'UsageError', message: `--audit-policy-file: ${message}` }, text);
  t.end();
});

await t.test('the resource and key names of an encryption configuration are validated', (t) => {
  const secret = Buffer.alloc(32, 1).toString('base64');
  const parse = (resources: string, name = 'k'): unknown =>
    parseEncryptionConfig(
      `apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n- resources: ${resources}\n  providers: [{aescbc: {keys: [{name: ${name}, secret: ${secret}}]}}]`,
      '/registry',
    );
  for (const good of ['[secrets]', '[deployments.apps, configmaps]', '["*."]', '["*.*"]', '[widgets.example.com]'])
    t.doesNotThrow(() => parse(good), good);
  const refused: readonly (readonly [string, RegExp])[] = [
    [
      '[Secrets]',
      /resources\[0\]\.resources\[0\]: Invalid value: "Secrets": unknown resource; did you mean "secrets"\?$/u,
    ],
    ['[secret]', /unknown resource; did you mean "secrets"\?$/u],
    ['[Deployment.apps]', /did you mean "deployments.apps"\?$/u],
    ['[secretz]', /: unknown resource$/u],
    ['secrets', /resources\[0\]\.resources: must be a list$/u],
    ['["*"]', /use '\*\.'/u],
  ];
  for (const [resources, message] of refused)
    t.throws(() => parse(resources), { name: 'UsageError', message }, resources);
  t.throws(() => parse('[secrets]', '1'), { message: /keys\[0\]\.name: must be a string$/u });
  t.end();
});

await t.test('token files are parsed as CSV', (t) => {
  const groups = 'token1,maria,1001,"admins,developers"';
  t.strictSame(parseTokenFile(`${groups}\rtoken2,joe,1002`).size, 2, 'lines that end in CR');
  t.strictSame(parseTokenFile(groups).get('token1')?.groups, ['admins', 'developers']);
  for (const wrong of ['token1, maria, 1001, "admins,developers"', 'a,b,c\ntoken1,maria,1001,"admins'])
    t.throws(() => parseTokenFile(wrong), { name: 'UsageError', message: /parse error on line \d: .*" in/u }, wrong);
  t.end();
});

await t.test('files may be saved in any encoding of Unicode, with an end marker and with merge keys', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'naru-input-'));
  t.teardown(async () => await rm(dir, { recursive: true }));
  const path = join(dir, 'file');
  const save = async (text: string): Promise<string> => {
    await writeFile(path, Buffer.from(`\ufeff${text}\r\n---\r\n`, 'utf16le'));
    return path;
  };
  const configOf = async (flag: string): Promise<ApiserverConfig> =>
    await toOptions(parseFlags(apiserverFlags, ['--etcd-servers=http://127.0.0.1:1', `--${flag}=${path}`]));
  await save(
    'apiVersion: apiserver.config.k8s.io/v1\r\nkind: AuthorizationConfiguration\r\nauthorizers:\r\n- &r {type: RBAC, name: r}',
  );
  t.same((await configOf('authorization-config')).authorizationConfig?.authorizers, ['RBAC']);
  await save(
    'apiVersion: apiserver.config.k8s.io/v1\r\nkind: AuthenticationConfiguration\r\nanonymous: {<<: {enabled: yes}}',
  );
  t.equal((await configOf('authentication-config')).anonymous, true);
  await save(
    'clusters: [{name: c, cluster: {server: "https://127.0.0.1", insecure-skip-tls-verify: yes}}]\r\nusers: [{name: u, user: {token: é}}]\r\ncontexts: [{name: x, context: {cluster: c, user: u}}]\r\ncurrent-context: x',
  );
  t.match(await readReviewWebhookConfig('flag', path), { insecure: true, token: 'é' });
  await writeFile(path, Buffer.from('\ufefftoken,maria,1\r\n', 'utf16le'));
  t.equal((await configOf('token-auth-file')).tokens, 'token,maria,1\r\n');
});
