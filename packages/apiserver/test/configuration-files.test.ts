import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { parseFlags } from '@naru/component';
import { eventually, testEnvironment, VirtualClock } from '@naru/testkit';
import type { ApiserverConfig } from '../src/config.ts';
import { apiserverFlags, toOptions } from '../src/flags.ts';
import { requestInfoOf } from '../src/request/request-info.ts';
import { createAccessControl } from '../src/security.ts';
import { WebhookClient } from '../src/webhook/webhook-client.ts';
import { ApiFixture, startStore } from './api-fixture.ts';

const head = (kind: string): string => `apiVersion: apiserver.config.k8s.io/v1\nkind: ${kind}\n`;
const podSecurity = 'apiVersion: pod-security.admission.config.k8s.io/v1, kind: PodSecurityConfiguration';
const webhook =
  'timeout: 1s, subjectAccessReviewVersion: v1, failurePolicy: Deny, connectionInfo: {type: KubeConfigFile, kubeConfigFile: k}';

async function load(flag: string, path: string): Promise<ApiserverConfig> {
  const others = ['--etcd-servers=http://127.0.0.1:1', '--audit-log-path=-'];
  return await toOptions(parseFlags(apiserverFlags, [...others, `--${flag}=${path}`]));
}

await t.test('errors name the flag, the file and the field', async (t) => {
  const table = [
    [
      'audit-policy-file',
      'apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{levl: None}]',
      'strict decoding error: unknown field "rules[0].levl"',
    ],
    [
      'encryption-provider-config',
      `${head('EncryptionConfiguration')}resources: [{resources: [secrets], providers: [{aescbc: {keys: [{name: k, secret: 12345}]}}]}]`,
      'resources[0].providers[0].aescbc.keys[0].secret: must be a string',
    ],
    [
      'authentication-config',
      `${head('AuthenticationConfiguration')}jwt: [{issuer: {url: ""}}]`,
      'jwt[0].issuer.url: Required value',
    ],
    [
      'authorization-config',
      `${head('AuthorizationConfiguration')}authorizers: [{type: Webhook, name: w, webhook: {${webhook}, matchConditions: [{expression: 'true'}]}}]`,
      'authorizers[0].webhook.matchConditionSubjectAccessReviewVersion: Required value',
    ],
    [
      'authorization-config',
      `${head('AuthorizationConfiguration')}authorizers: [{type: RBAC, name: a}, {type: Node, name: a}]`,
      'authorizers[1].name: Duplicate value: "a"',
    ],
    [
      'admission-control-config-file',
      `${head('AdmissionConfiguration')}plugins: [{name: PodSecurity, configuration: {${podSecurity}, exemptions: {usernames: [a, b, a]}}}]`,
      'plugins[0].configuration.exemptions.usernames[2]: Duplicate value: "a"',
    ],
  ] as const;
  for (const [flag, text, why] of table)
    await t.test(why, async (t) => {
      const path = join(t.testdir({ 'config.yaml': text }), 'config.yaml');
      const error = await load(flag, path).catch((each: unknown) => each);
      t.equal(String(error), `UsageError: --${flag}: ${path}: ${why}`);
    });
});

await t.test('a syntax error in an authentication expression has its position', async (t) => {
  const jwt = `[{issuer: {url: 'https://127.0.0.1:1', audiences: [a]}, claimMappings: {username: {expression: 'claims.a = 1'}}}]`;
  const file = `${head('AuthenticationConfiguration')}jwt: ${jwt}`;
  await t.rejects(
    load('authentication-config', join(t.testdir({ file }), 'file')),
    /ERROR: <input>:1:10: Syntax error: /u,
  );
});

await t.test('null means the default, and a field that is not read may hold anything', async (t) => {
  const configuration = `{${podSecurity}, defaults: {enforce: baseline, warn: null}, exemptions: null}`;
  const text = `${head('AdmissionConfiguration')}plugins: [{name: PodSecurity, path: 1, configuration: ${configuration}}]`;
  const { admissionConfig } = await load('admission-control-config-file', join(t.testdir({ config: text }), 'config'));
  t.match(admissionConfig?.podSecurity, {
    defaults: { enforce: { level: 'baseline' }, warn: { level: 'privileged' } },
    exemptions: { usernames: [] },
  });
});

await t.test('an egress selector causes a warning', async (t) => {
  const issuer = "{url: 'https://127.0.0.1:1', audiences: [a], egressSelectorType: cluster}";
  const file = `${head('AuthenticationConfiguration')}jwt: [{issuer: ${issuer}, claimMappings: {username: {claim: sub, prefix: ''}}}]`;
  const { authenticationConfig } = await load('authentication-config', join(t.testdir({ file }), 'file'));
  const environment = testEnvironment();
  const warnings = t.capture(environment.logger, 'warn');
  await using store = await startStore();
  await using _api = await ApiFixture.start(store, { authenticationConfig }, environment);
  t.match(warnings()[0]?.args, [{ issuer: 'https://127.0.0.1:1' }, /egressSelectorType has no effect/u]);
});

await t.test('a reloaded AuthorizationConfiguration takes effect, unless it adds or removes RBAC', async (t) => {
  const textOf = (...types: string[]): string =>
    `${head('AuthorizationConfiguration')}authorizers: ${JSON.stringify(types.map((type) => ({ type, name: type.toLowerCase() })))}`;
  const path = join(t.testdir({ config: textOf('RBAC') }), 'config');
  const clock = new VirtualClock();
  const environment = testEnvironment({ clock });
  const [reloads, failures] = [t.capture(environment.logger, 'info'), t.capture(environment.logger, 'warn')];
  const webhooks = new WebhookClient({ ...environment, endpointRouting: true, now: () => clock.now() });
  const { authorizer, follow } = createAccessControl(
    { ...environment, config: await load('authorization-config', path) },
    webhooks,
  );
  const stop = new AbortController();
  const following = follow(stop.signal);
  const attributes = { user: { name: 'joe', groups: [] }, ...requestInfoOf('GET', '/metrics', new URLSearchParams()) };
  t.equal(authorizer.authorize(attributes).decision, 'no-opinion');
  for (const [types, logged, decision] of [
    [['AlwaysAllow'], failures, 'no-opinion'],
    [['RBAC', 'AlwaysAllow'], reloads, 'allow'],
    [['RBAC'], reloads, 'no-opinion'],
  ] as const) {
    await writeFile(path, textOf(...types));
    await clock.advance(2000);
    await eventually(() => logged().length > 0);
    t.equal(authorizer.authorize(attributes).decision, decision, types.join());
  }
  stop.abort();
  await following;
});

await t.test("an audit rule may name every group as '*'", async (t) => {
  const file = `{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata, resources: [{group: '*', resources: ['*/status']}]}]}`;
  await t.resolves(load('audit-policy-file', join(t.testdir({ file }), 'file')));
});
