/** The verification of ID tokens and of their distributed claims. */
import { generateKeyPairSync, sign } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { issueJwt, silentLogger } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { getGlobalDispatcher } from 'undici';
import { OidcIssuer } from '../src/authentication/oidc-issuer.ts';
import { claimMapping } from '../src/authentication/claim-mapping.ts';
import { OidcAuthenticator } from '../src/authentication/oidc-authenticator.ts';

const newKeys = () => generateKeyPairSync('ec', { namedCurve: 'P-256' });
const [keys, otherKeys] = [newKeys(), newKeys()];

/** The response bodies by path. /groups needs an access token, but its 401 has the body too. */
const documents = new Map<string, string>();
await using server = createServer(({ url = '', headers }, response) => {
  const isRefused = url === '/groups' && headers.authorization !== 'Bearer access';
  response.writeHead(isRefused ? 401 : 200).end(documents.get(url));
}).listen(0, '127.0.0.1');
await once(server, 'listening');
const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
const [iss, otherIssuer] = [`${origin}/a`, `${origin}/b`];

function publish(issuer: string, { publicKey }: typeof keys, { ofKey = {}, ofDocument = {} } = {}): void {
  const { pathname } = new URL(issuer);
  const discovery = { issuer, jwks_uri: `${issuer}/keys`, ...ofDocument };
  documents.set(`${pathname}/.well-known/openid-configuration`, JSON.stringify(discovery));
  documents.set(`${pathname}/keys`, JSON.stringify({ keys: [{ ...publicKey.export({ format: 'jwk' }), ...ofKey }] }));
}

const now = new VirtualClock().now() / 1000;
const tokenWith = async (claims: object, { privateKey } = keys, header: object = {}): Promise<string> =>
  await issueJwt({ iss, aud: 'naru', sub: 'jane', exp: now + 600, ...claims }, privateKey, { alg: 'ES256', ...header });

function newAuthenticator(clock = new VirtualClock()): OidcAuthenticator {
  const mappings = { username: { claim: 'sub', prefix: '' }, groups: { claim: 'groups', prefix: '' }, extra: [] };
  const mapClaims = claimMapping({ mappings, claimRules: [], userRules: [] });
  return new OidcAuthenticator(
    { issuerUrl: iss, audiences: ['naru'], signingAlgs: ['ES256'], groupsClaim: 'groups', ca: undefined, mapClaims },
    { clock, logger: silentLogger() },
  );
}

await t.test("an ID token needs the issuer's name, one of the audiences and a current validity period", async (t) => {
  publish(iss, keys);
  await using authenticator = newAuthenticator();
  for (const [claims, name] of [
    [{ aud: ['other', 'naru'] }, 'jane'],
    [{ nbf: now + 60 }, 'jane'],
    [{ iss: otherIssuer }],
    [{ aud: [] }],
    [{ nbf: now + 61 }],
    [{ exp: now }],
    [{ exp: undefined }],
  ] as const)
    t.equal(
      (await authenticator.authenticateToken(await tokenWith(claims)))?.name,
      name,
      Object.entries(claims).join(),
    );
});

await t.test('the cache does not keep an ID token valid after it expires, nor invalid before that', async (t) => {
  publish(iss, keys);
  const clock = new VirtualClock();
  await using authenticator = newAuthenticator(clock);
  const token = await tokenWith({ nbf: now + 61, exp: now + 2 });
  for (const name of [undefined, 'jane', undefined]) {
    t.equal((await authenticator.authenticateToken(token))?.name, name);
    await clock.advance(1000);
  }
});

await t.test('a key verifies a token only if its ID, algorithm, use and discovery document fit', async (t) => {
  for (const [published, header, name] of [
    [{ ofKey: { kid: 'a', alg: 'ES256', use: 'sig' } }, { kid: 'a' }, 'jane'],
    [{ ofKey: { kid: 'a' } }, {}, 'jane'],
    [{ ofKey: { kid: 'a' } }, { kid: 'b' }],
    [{ ofKey: { alg: 'ES384' } }, {}],
    [{ ofKey: { use: 'enc' } }, {}],
    [{ ofDocument: { issuer: otherIssuer } }, {}],
  ] as const) {
    publish(iss, keys, published);
    await using authenticator = newAuthenticator();
    const user = await authenticator.authenticateToken(await tokenWith({}, keys, header));
    t.equal(user?.name, name, JSON.stringify([published, header]));
  }
});

await t.test(
  'a user whose groups are a distributed claim is rejected unless a valid token provides them',
  async (t) => {
    publish(iss, keys);
    publish(otherIssuer, otherKeys);
    const endpoint = `${origin}/groups`;
    const distributed = { _claim_names: { groups: 's' }, _claim_sources: { s: { endpoint, access_token: 'access' } } };
    const groups = ['remote'];
    const valid = await tokenWith({ groups });
    await using authenticator = newAuthenticator();
    for (const [why, claims, answer, wanted] of [
      ['the same issuer', {}, valid, groups],
      ['another issuer', {}, await tokenWith({ iss: otherIssuer, groups }, otherKeys), groups],
      ["the token's own groups", { groups: ['own'] }, valid, ['own']],
      ['another distributed claim', { _claim_names: { address: 's' } }, valid, []],
      ['an aggregated claim', { _claim_sources: { s: { JWT: valid } } }, valid, []],
      ['no sources', { _claim_sources: undefined }, valid],
      ['malformed names', { _claim_names: 'groups' }, valid],
      ['a malformed source', { _claim_sources: { s: endpoint } }, valid],
      ['a status other than 200', { _claim_sources: { s: { endpoint } } }, valid],
      ['no groups', {}, await tokenWith({})],
      ['another key', {}, await tokenWith({ groups }, otherKeys)],
      ["the key of the ID token's issuer", {}, await tokenWith({ iss: otherIssuer, groups })],
      ['another audience', {}, await tokenWith({ groups, aud: 'other' })],
    ] as const) {
      documents.set('/groups', answer);
      const user = await authenticator.authenticateToken(await tokenWith({ ...distributed, ...claims, jti: why }));
      t.same(user?.groups, wanted, why);
    }
  },
);

await t.test("a token is refused with the reason if the issuer's RSA key has 1024 bits", async (t) => {
  const short = generateKeyPairSync('rsa', { modulusLength: 1024 });
  publish(iss, short);
  const input = `${Buffer.from('{"alg":"RS256"}').toString('base64url')}.e30`;
  const token = `${input}.${sign('sha256', Buffer.from(input), short.privateKey).toString('base64url')}`;
  const issuer = new OidcIssuer(iss, getGlobalDispatcher());
  await t.rejects(issuer.hasSigned(token, { alg: 'RS256', kid: undefined }), /the RSA key has only 1024 bits/u);
});
