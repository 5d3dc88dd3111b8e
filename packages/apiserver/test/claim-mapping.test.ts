/** The JWT authenticators of an AuthenticationConfiguration and the `--oidc-*` flags: their validation, and the users they yield. */
import { parseFlags, type Claims } from '@naru/component';
import t, { containing } from '@naru/testkit/tap';
import { parseAuthenticationConfig } from '../src/authentication/authentication-config.ts';
import type { UserInfo } from '../src/authentication/authenticator.ts';
import { readTokenConfig, tokenFlags } from '../src/authentication/token-flags.ts';

const url = 'https://issuer.example.com';
const OWN_ISSUER = 'https://kubernetes.default.svc';
const username = { claim: 'sub', prefix: '' };

const parse = (fields: object): ReturnType<typeof parseAuthenticationConfig> =>
  parseAuthenticationConfig(
    JSON.stringify({ apiVersion: 'apiserver.config.k8s.io/v1', kind: 'AuthenticationConfiguration', ...fields }),
    [OWN_ISSUER],
  );
const jwt = (fields: object = {}) => ({ issuer: { url, audiences: ['a'] }, claimMappings: { username }, ...fields });
const issuer = (fields: object) => ({ issuer: { url, audiences: ['a'], ...fields } });
const mapping = (fields: object) => ({ claimMappings: { username, ...fields } });
const claimRules = (...claimValidationRules: object[]) => ({ claimValidationRules });
const extra = (...keys: string[]) => mapping({ extra: keys.map((key) => ({ key, valueExpression: 'claims.teams' })) });
const byEmail = mapping({ username: { expression: 'claims.email' } });

const userOf = (fields: object, claims: Claims): UserInfo | undefined =>
  parse({ jwt: [jwt(fields)] }).jwt[0]?.mapClaims({ sub: 'jane', ...claims });

await t.test('claims and expressions map to the name, UID, groups and extra attributes of a user', async (t) => {
  const groups = mapping({ groups: { claim: 'groups', prefix: 'oidc:' } });
  const email = mapping({ username: { claim: 'email', prefix: '' } });
  for (const [fields, claims, user] of [
    [{}, { groups: ['system:masters'], jti: '', email_verified: false }, {}],
    [{}, { jti: '1' }, { extra: { 'authentication.kubernetes.io/credential-id': ['JTI=1'] } }],
    [mapping({ username: { expression: "'oidc:' + claims.sub" } }), {}, { name: 'oidc:jane' }],
    [email, { email: 'j@example.com', email_verified: true }, { name: 'j@example.com' }],
    [mapping({ uid: { claim: 'id' } }), { id: '7' }, { uid: '7' }],
    [groups, { groups: 'a' }, { groups: ['oidc:a'] }],
    [groups, { groups: null }, {}],
    [groups, { groups: '' }, {}],
    [groups, {}, {}],
    [mapping({ groups: { expression: 'claims.roles' } }), { roles: ['a', ''] }, { groups: ['a'] }],
    [extra('example.com/teams'), { teams: ['a', ''] }, { extra: { 'example.com/teams': ['a'] } }],
    [extra('example.com/teams'), { teams: [] }, {}],
    [claimRules({ claim: 'hd', requiredValue: 'a' }, { expression: 'claims.level > 1' }), { hd: 'a', level: 2 }, {}],
    [{ userValidationRules: [{ expression: "user.username == 'jane'" }] }, {}, {}],
    [
      {
        ...byEmail,
        ...claimRules({ claim: 'sub', requiredValue: 'jane' }, { expression: 'claims.email_verified == true' }),
      },
      { email: 'j@example.com', email_verified: true },
      { name: 'j@example.com' },
    ],
  ] as const)
    t.same(userOf(fields, claims), { name: 'jane', groups: [], ...user }, JSON.stringify([fields, claims]));
});

await t.test('a token is rejected if a validation rule fails or a claim has the wrong type', async (t) => {
  const named = mapping({ username: { expression: 'claims.name' } });
  const level = claimRules({ expression: 'claims.level > 1', message: 'too low' });
  const userValidationRules = [{ expression: "!user.username.startsWith('system:')" }];
  for (const [fields, claims, message] of [
    [{}, { sub: 1 }, /must be a non-empty string$/u],
    [named, { name: '' }, /the username is empty$/u],
    [named, { name: ['a'] }, /must be a string$/u],
    [named, {}, /resulted in error/u],
    [mapping({ username: { claim: 'email', prefix: '' } }), { email: 'a', email_verified: 'true' }, /not verified$/u],
    [mapping({ groups: { claim: 'groups', prefix: '' } }), { groups: ['a', 1] }, /a list of strings$/u],
    [claimRules({ claim: 'hd' }), {}, /required claim hd not present/u],
    [level, { level: 1 }, /'claims\.level > 1' failed: too low$/u],
    [level, {}, /resulted in error/u],
    [{ userValidationRules }, { sub: 'system:admin' }, /failed$/u],
  ] as const)
    t.throws(() => userOf(fields, claims), { name: 'ClaimError', message }, JSON.stringify([fields, claims]));
});

await t.test('an unsafe or ambiguous JWT authenticator is rejected with the path of its field', async (t) => {
  const rule = { expression: 'true' };
  for (const [fields, message] of [
    [issuer({ url: 'http://issuer.example.com' }), 'issuer.url: Invalid value'],
    [issuer({ url: 'issuer' }), 'issuer.url: Invalid value'],
    [issuer({ url: 'https://user@issuer.example.com' }), 'issuer.url: Invalid value'],
    [issuer({ url: `${url}?a` }), 'issuer.url: Invalid value'],
    [issuer({ url: `${url}#a` }), 'issuer.url: Invalid value'],
    [issuer({ url: OWN_ISSUER }), 'issuer.url: Invalid value'],
    [issuer({ discoveryURL: 'http://issuer.example.com/d' }), 'issuer.discoveryURL: Invalid value'],
    [issuer({ discoveryURL: `${url}/` }), 'issuer.discoveryURL: Invalid value'],
    [issuer({ audiences: [] }), 'issuer.audiences: Required value'],
    [issuer({ audiences: ['a', 'b'] }), 'issuer.audienceMatchPolicy: Required value'],
    [issuer({ certificateAuthority: 'text' }), 'issuer.certificateAuthority: Invalid value'],
    [{ claimMappings: {} }, 'claimMappings.username: Required value'],
    [mapping({ username: { prefix: '' } }), 'claimMappings.username: Required value'],
    [mapping({ username: { claim: 'sub' } }), 'claimMappings.username.prefix: Required value'],
    [mapping({ groups: { claim: 'groups' } }), 'claimMappings.groups.prefix: Required value'],
    [mapping({ groups: { expression: 'claims.a', claim: 'a' } }), 'claimMappings.groups: Invalid value'],
    [mapping({ groups: { expression: 'claims.a', prefix: 'a' } }), 'claimMappings.groups: Invalid value'],
    [mapping({ groups: { expression: 'user' } }), 'claimMappings.groups.expression: Invalid value'],
    [byEmail, 'claimMappings.username.expression: Invalid value: claims.email_verified must be used'],
    [extra('teams'), 'claimMappings.extra[0].key: Invalid value'],
    [extra('authentication.kubernetes.io/node-name'), 'claimMappings.extra[0].key: Invalid value'],
    [extra('example.com/a', 'example.com/a'), 'claimMappings.extra[1].key: Duplicate value'],
    [claimRules(rule, rule), 'claimValidationRules[1]: Duplicate value'],
    [claimRules({}), 'claimValidationRules[0].expression: Required value'],
    [claimRules({ claim: 'a', ...rule }), 'claimValidationRules[0]: Invalid value'],
    [claimRules({ claim: 'a', message: 'b' }), 'claimValidationRules[0]: Invalid value'],
    [claimRules({ requiredValue: 'a', ...rule }), 'claimValidationRules[0].requiredValue: Invalid value'],
    [{ userValidationRules: [{ expression: "user.nmae == 'a'" }] }, 'userValidationRules[0].expression: Invalid value'],
  ] as const)
    t.throws(() => parse({ jwt: [jwt(fields)] }), { message: containing(`jwt[0].${message}`) }, JSON.stringify(fields));
  t.throws(() => parse({ jwt: [jwt(), jwt()] }), { message: containing('jwt[1].issuer: Duplicate value') });
  const other = issuer({
    url: `${url}/b`,
    audiences: ['a', 'b'],
    audienceMatchPolicy: 'MatchAny',
    certificateAuthority: '',
  });
  t.match(parse({ jwt: [jwt(), jwt(other)] }).jwt, [{ issuerUrl: url }, { audiences: ['a', 'b'], ca: undefined }]);
});

await t.test('anonymous access must be enabled explicitly, and its conditions limit it to paths', async (t) => {
  const conditions = [{ path: '/livez' }];
  for (const [anonymous, wanted] of [
    [undefined, undefined],
    [{}, false],
    [{ enabled: true }, true],
    [{ enabled: true, conditions }, ['/livez']],
  ] as const)
    t.same(parse({ anonymous }).anonymous, wanted);
  t.throws(() => parse({ anonymous: { conditions } }), { message: /enabled should be set to true/u });
  t.throws(() => parse({ anonymous: { enabled: true, conditions: [{ path: 'a/b' }] } }), {
    message: /must begin with/u,
  });
});

await t.test('--oidc-username-prefix defaults to the issuer, except for email addresses', async (t) => {
  for (const [flags, name] of [
    [[], `${url}#jane`],
    [['--oidc-username-prefix=-'], 'jane'],
    [['--oidc-username-prefix=oidc:'], 'oidc:jane'],
    [['--oidc-username-claim=email'], 'j@example.com'],
    [['--oidc-username-claim=email', '--oidc-username-prefix=oidc:'], 'oidc:j@example.com'],
  ] as const) {
    const { oidc } = await readTokenConfig(
      parseFlags(tokenFlags, [`--oidc-issuer-url=${url}`, '--oidc-client-id=a', ...flags]),
    );
    t.same(oidc?.mapClaims({ sub: 'jane', email: 'j@example.com', '': ['system:masters'] }), { name, groups: [] });
  }
});
