import { createSecretKey, generateKeyPairSync, sign } from 'node:crypto';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { decodeJwt, isJwtSignedBy, issueJwt, keyIdOf, signJwt, verifyJwt } from '../src/index.ts';

const ec = (namedCurve: string) => generateKeyPairSync('ec', { namedCurve });
const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 });
const shortRsa = generateKeyPairSync('rsa', { modulusLength: 1024 });
const pairs = [
  ['RS256', rsa],
  ['RS256', shortRsa],
  ['ES256', ec('P-256')],
  ['ES384', ec('P-384')],
  ['ES512', ec('P-521')],
] as const;
const publicKeys = pairs.map(([, { publicKey }]) => publicKey);
const claims = { iss: 'x', sub: 'é' };

await t.test('tokens are interchangeable with those of the deprecated synchronous functions', slow, async (t) => {
  for (const [alg, { privateKey, publicKey }] of pairs) {
    const others = publicKeys.filter((each) => each !== publicKey);
    for (const token of [signJwt(claims, privateKey), await issueJwt(claims, privateKey)]) {
      t.strictSame(decodeJwt(token), { header: { alg, kid: keyIdOf(publicKey) }, claims });
      t.strictSame([await isJwtSignedBy(token, publicKeys), verifyJwt(token, publicKeys)], [true, true]);
      t.strictSame([await isJwtSignedBy(token, others), verifyJwt(token, others)], [false, false]);
    }
  }
});

await t.test('a token verifies only with the expected algorithm and a key of that type', async (t) => {
  for (const { privateKey, publicKey } of [rsa, shortRsa])
    for (const alg of ['RS384', 'RS512', 'PS256', 'PS384']) {
      const token = await issueJwt(claims, privateKey, { alg });
      t.ok(await isJwtSignedBy(token, publicKeys, alg), alg);
      t.notOk(await isJwtSignedBy(token, [publicKey]), `${alg} is not the key's default`);
    }
  const mislabeled = await issueJwt(claims, shortRsa.privateKey, { alg: 'ES256' });
  t.notOk(await isJwtSignedBy(mislabeled, publicKeys, 'ES256'));
  const input = `${Buffer.from('{"alg":"none"}').toString('base64url')}.e30`;
  const signature = sign('sha256', Buffer.from(input), shortRsa.privateKey).toString('base64url');
  t.notOk(await isJwtSignedBy(`${input}.${signature}`, publicKeys), 'the header names another algorithm');
  const secret = createSecretKey(Buffer.from('secret'));
  const hmac = await issueJwt(claims, secret, { alg: 'HS256' });
  t.ok(await isJwtSignedBy(hmac, [secret], 'HS256'));
  t.notOk(await isJwtSignedBy(hmac, publicKeys, 'HS256'));
});

await t.test('malformed and unsigned tokens are rejected', async (t) => {
  for (const token of ['', 'a.b', 'a.b.c', `${Buffer.from('{"alg":"none"}').toString('base64url')}.e30.`])
    t.strictSame([await isJwtSignedBy(token, publicKeys), verifyJwt(token, publicKeys)], [false, false], token);
  const part = (json: string): string => Buffer.from(json).toString('base64url');
  for (const token of ['e30.e30', 'e30.e30..', `e30.${part('null')}.`, `${part('1')}.e30.`])
    t.equal(decodeJwt(token), undefined, token);
});
