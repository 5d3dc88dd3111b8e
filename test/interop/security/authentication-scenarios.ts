/** OIDC, the token webhook and ServiceAccount tokens. */
import { createPrivateKey, generateKeyPairSync, sign, type KeyObject } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { decodeJwt } from '@naru/component';
import { eventually } from '@naru/testkit';
import { webhookKubeconfig, whoAmI, type Context, type Results, type Scenario } from './scenario.ts';

function jwt(key: KeyObject, claims: object, kid?: string): string {
  const header = { alg: key.asymmetricKeyType === 'rsa' ? 'RS256' : 'ES256', kid };
  const signed = [header, claims].map((each) => Buffer.from(JSON.stringify(each)).toString('base64url')).join('.');
  return `${signed}.${sign('sha256', Buffer.from(signed), { key, dsaEncoding: 'ieee-p1363' }).toString('base64url')}`;
}

async function oidcCases(context: Context): Promise<Results> {
  const { mock } = context;
  const newKey = (): KeyObject => generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
  const keys = { first: newKey(), second: newKey(), unpublished: newKey() };
  const published: (keyof typeof keys)[] = ['first'];
  const now = (): number => Math.floor(Date.now() / 1000);
  const token = (claims: object = {}, kid: keyof typeof keys = 'first'): string =>
    jwt(keys[kid], { iss: mock.url, aud: 'naru', sub: 'ann', exp: now() + 600, ...claims }, kid);
  mock.respond = ({ url, headers }, _body, response) => {
    const jwkOf = (kid: keyof typeof keys): object => ({ ...keys[kid].export({ format: 'jwk' }), d: undefined, kid });
    if (url === '/moved/.well-known/openid-configuration') return { issuer: mock.url, jwks_uri: `${mock.url}/keys` };
    if (url === '/moved/keys') return { keys: published.map(jwkOf) };
    if (url === '/groups' && headers.authorization === 'Bearer access') return token({ groups: ['far'] });
    if (url === '/forged') return token({ groups: ['far'] }, 'unpublished');
    if (url === '/none') return token();
    const isMoved = url === '/keys' || url === '/.well-known/openid-configuration';
    response.writeHead(isMoved ? 302 : 404, { location: `/moved${url}` });
    return '';
  };
  // Upstream reads the discovery document every ten seconds, until it succeeds.
  await eventually(async () => (await whoAmI(context, token())) !== 401, { deadlineMs: 60_000 });
  const distributed = (path: string): object => ({
    _claim_names: { groups: 'a' },
    _claim_sources: { a: { endpoint: mock.url + path, access_token: 'access' } },
  });
  const cases: Record<string, () => object> = {
    'after redirects': () => ({ groups: ['near'], teams: ['a', ''] }),
    'a jti': () => ({ jti: 'good' }),
    'a revoked jti': () => ({ jti: 'revoked' }),
    'nbf 3 s ahead': () => ({ nbf: now() + 3 }),
    'nbf 50 s ahead': () => ({ nbf: now() + 50 }),
    'nbf 10 min ahead': () => ({ nbf: now() + 600 }),
    'nbf 10 min ahead, in a string': () => ({ nbf: String(now() + 600) }),
    expired: () => ({ exp: now() - 5 }),
    'no exp': () => ({ exp: undefined }),
    'another audience': () => ({ aud: 'other' }),
    'distributed groups': () => distributed('/groups'),
    'distributed groups that cannot be fetched': () => distributed('/missing'),
    'distributed groups with a forged signature': () => distributed('/forged'),
    'distributed groups that the endpoint lacks': () => distributed('/none'),
    'distributed groups without sources': () => ({ _claim_names: { groups: 'a' } }),
    'another distributed claim': () => ({ ...distributed('/missing'), _claim_names: { other: 'a' } }),
  };
  const results: Results = {};
  for (const [name, claims] of Object.entries(cases)) {
    // Upstream also discovers the issuer of a distributed claim in the background.
    if (name === 'distributed groups') await eventually(async () => (await whoAmI(context, token(claims()))) !== 401);
    results[name] = await whoAmI(context, token(claims()));
  }
  results['an unpublished key'] = await whoAmI(context, token({}, 'unpublished'));
  published.push('second');
  results['a new key just after a fetch'] = await whoAmI(context, token({}, 'second'));
  return results;
}

async function tokenWebhookCases(context: Context): Promise<Results> {
  const statuses: Record<string, unknown> = {
    valid: { authenticated: true, user: { username: 'w', groups: ['g'] } },
    anonymous: { authenticated: true, user: { username: 'w', groups: ['system:unauthenticated'] } },
    'groups-in-a-string': {
      authenticated: true,
      user: { username: 'w', groups: 'system:authenticated,not-system:masters' },
    },
    'another-audience': { authenticated: true, user: { username: 'w' }, audiences: ['other'] },
  };
  context.mock.respond = (_request, body) => {
    const { apiVersion, kind, spec } = JSON.parse(body) as {
      apiVersion: string;
      kind: string;
      spec: { token: string };
    };
    return { apiVersion, kind, status: statuses[spec.token] };
  };
  const results: Results = {};
  for (const token of Object.keys(statuses)) results[`webhook: ${token}`] = await whoAmI(context, token);
  return results;
}

async function serviceAccountCases(context: Context): Promise<Results> {
  const { ask, server } = context;
  const claims = {
    namespace: 'default',
    'secret.name': 'deleted',
    'service-account.name': 'a',
    'service-account.uid': 'u',
  };
  const legacy = jwt(createPrivateKey(await readFile(join(server.dir, 'sa.key'))), {
    iss: 'kubernetes/serviceaccount',
    sub: 'system:serviceaccount:default:a',
    ...Object.fromEntries(
      Object.entries(claims).map(([name, value]) => [`kubernetes.io/serviceaccount/${name}`, value]),
    ),
  });
  const core = '/api/v1/namespaces/default';
  await ask('POST', `${core}/serviceaccounts`, { body: { metadata: { name: 'default' } } });
  await ask('POST', `${core}/pods`, {
    body: { metadata: { name: 'p' }, spec: { containers: [{ name: 'c', image: 'i' }] } },
  });
  const spec = { expirationSeconds: 3607, boundObjectRef: { apiVersion: 'v1', kind: 'Pod', name: 'p' } };
  const { body } = await ask('POST', `${core}/serviceaccounts/default/token`, {
    body: { spec },
    part: ['status', 'token'],
  });
  const { exp, iat } = decodeJwt(String(body))?.claims ?? {};
  return {
    'a legacy token without its Secret': await whoAmI(context, legacy),
    "the lifetime of a pod's token": Number(exp) - Number(iat),
  };
}

function authentication(name: string, { issuer, ...fields }: { issuer?: object; [field: string]: unknown }): Scenario {
  const authenticator = {
    issuer: { url: '{{mock}}', audiences: ['naru'], certificateAuthority: '{{ca}}', ...issuer },
    claimMappings: { username: { claim: 'sub', prefix: '' } },
    ...fields,
  };
  return {
    name: `authentication: ${name}`,
    flags: ['--authentication-config={{dir}}/authentication.json'],
    files: {
      'authentication.json': {
        kind: 'AuthenticationConfiguration',
        apiVersion: 'apiserver.config.k8s.io/v1',
        jwt: [authenticator],
      },
    },
  };
}

const withFlags = (scenario: Scenario, ...flags: string[]): Scenario => ({
  ...scenario,
  flags: [...scenario.flags, ...flags],
});
const tokenWebhook = '--authentication-token-webhook-config-file={{dir}}/webhook.json';
const credentialId = "user.extra[?'authentication.kubernetes.io/credential-id'].orValue([])";

export const authenticationScenarios: readonly Scenario[] = [
  {
    ...authentication('OIDC', {
      claimMappings: {
        username: { claim: 'sub', prefix: '' },
        groups: { claim: 'groups', prefix: 'oidc:' },
        extra: [{ key: 'example.com/teams', valueExpression: 'claims.?teams.orValue([])' }],
      },
      userValidationRules: [{ expression: `!('JTI=revoked' in ${credentialId})` }],
    }),
    run: async (context) => ({ ...(await oidcCases(context)), ...(await serviceAccountCases(context)) }),
  },
  {
    name: 'authentication: a token webhook, and the ServiceAccount flags',
    flags: [tokenWebhook, '--service-account-lookup=false', '--service-account-extend-token-expiration=false'],
    files: { 'webhook.json': webhookKubeconfig() },
    run: async (context) => ({ ...(await tokenWebhookCases(context)), ...(await serviceAccountCases(context)) }),
  },
  {
    name: 'authentication: a webhook with a CA that is not verified',
    flags: [tokenWebhook],
    files: { 'webhook.json': webhookKubeconfig({ 'insecure-skip-tls-verify': true }) },
  },
  authentication('an empty audience', { issuer: { audiences: [''] } }),
  authentication('an invalid CA', { issuer: { certificateAuthority: 'none' } }),
  authentication('a required value beside an expression', {
    claimValidationRules: [{ expression: 'has(claims.hd)', requiredValue: 'a' }],
  }),
  authentication('a repeated claim', { claimValidationRules: [{ claim: 'a' }, { claim: 'a' }] }),
  authentication('a misspelled user field', { userValidationRules: [{ expression: '!has(user.group)' }] }),
  authentication('an optional email that is not verified', {
    claimMappings: { username: { expression: "claims.?email.orValue('')" } },
  }),
  withFlags(authentication('a required claim in a flag', {}), '--oidc-required-claim=hd=example.com'),
];
