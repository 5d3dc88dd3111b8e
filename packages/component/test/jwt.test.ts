import { createSecretKey, generateKeyPairSync, sign, verify } from 'node:crypto';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import {
  decodeJwt,
  isJwtSignedBy,
  issueJwt,
  keyIdOf,
  parseServiceAccountKey,
  parseServiceAccountPublicKeys,
} from '../src/index.ts';

const ec = (namedCurve: string) => generateKeyPairSync('ec', { namedCurve });
const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 });
const shortRsa = generateKeyPairSync('rsa', { modulusLength: 1024 });
const pairs = [
  ['RS256', rsa],
  ['ES256', ec('P-256')],
  ['ES384', ec('P-384')],
  ['ES512', ec('P-521')],
] as const;
const publicKeys = pairs.map(([, { publicKey }]) => publicKey);
const claims = { iss: 'x', sub: 'é' };

function signedWithRsa(alg: string, { privateKey }: typeof rsa): string {
  const input = `${Buffer.from(JSON.stringify({ alg })).toString('base64url')}.e30`;
  return `${input}.${sign('sha256', Buffer.from(input), privateKey).toString('base64url')}`;
}

await t.test('an RSA key below 2048 bits is refused', async (t) => {
  t.ok(await isJwtSignedBy(signedWithRsa('RS256', rsa), [rsa.publicKey]));
  t.notOk(await isJwtSignedBy(signedWithRsa('RS256', shortRsa), [shortRsa.publicKey]));
  const [long = '', short = ''] = [rsa, shortRsa].map(({ privateKey }) =>
    privateKey.export({ type: 'pkcs1', format: 'pem' }).toString(),
  );
  t.throws(() => parseServiceAccountKey(short), /the RSA key has only 1024 bits/u);
  t.throws(() => parseServiceAccountPublicKeys(long + short), /the RSA key has only 1024 bits/u);
});

await t.test('a token names its key, and only that key verifies it', slow, async (t) => {
  for (const [alg, { privateKey, publicKey }] of pairs) {
    const others = publicKeys.filter((each) => each !== publicKey);
    const token = await issueJwt(claims, privateKey);
    t.strictSame(decodeJwt(token), { header: { alg, kid: keyIdOf(publicKey) }, claims });
    t.strictSame([await isJwtSignedBy(token, publicKeys), await isJwtSignedBy(token, others)], [true, false]);
    const dot = token.lastIndexOf('.');
    const [input, signature] = [Buffer.from(token.slice(0, dot)), Buffer.from(token.slice(dot + 1), 'base64url')];
    t.ok(verify(`sha${alg.slice(2)}`, input, { key: publicKey, dsaEncoding: 'ieee-p1363' }, signature));
  }
});

await t.test('a token verifies only with the expected algorithm and a key of that type', async (t) => {
  const { privateKey, publicKey } = rsa;
  for (const alg of ['RS384', 'RS512', 'PS256', 'PS384']) {
    const token = await issueJwt(claims, privateKey, { alg });
    t.ok(await isJwtSignedBy(token, publicKeys, alg), alg);
    t.notOk(await isJwtSignedBy(token, [publicKey]), `${alg} is not the key's default`);
  }
  for (const alg of ['none', 'ES256']) {
    const token = signedWithRsa(alg, rsa);
    t.notOk(await isJwtSignedBy(token, publicKeys), 'the header names another algorithm');
    t.notOk(await isJwtSignedBy(token, publicKeys, 'ES256'));
  }
  const secret = createSecretKey(Buffer.from('secret'));
  const hmac = await issueJwt(claims, secret, { alg: 'HS256' });
  t.ok(await isJwtSignedBy(hmac, [secret], 'HS256'));
  t.notOk(await isJwtSignedBy(hmac, publicKeys, 'HS256'));
});

await t.test('malformed and unsigned tokens are rejected', async (t) => {
  for (const token of ['', 'a.b', 'a.b.c', `${Buffer.from('{"alg":"none"}').toString('base64url')}.e30.`])
    t.equal(await isJwtSignedBy(token, publicKeys), false, token);
  const part = (json: string): string => Buffer.from(json).toString('base64url');
  for (const token of ['e30.e30', 'e30.e30..', `e30.${part('null')}.`, `${part('1')}.e30.`])
    t.equal(decodeJwt(token), undefined, token);
});
