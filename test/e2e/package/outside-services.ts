/** The servers that a cluster calls: a DNS resolver, and an OIDC issuer, webhooks and a scheduler extender that share an RSA certificate. */
import { createPublicKey, sign } from 'node:crypto';
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { opensslAuthority, opensslCertificate, opensslKey } from '@naru/testkit';
import { decode, encode } from 'dns-packet';

const root = opensslAuthority({ name: 'root', type: 'RSA' });
/** The CA that signs the users' certificates. */
export const issuingAuthority = opensslAuthority({ name: 'intermediate', type: 'RSA' }, root);
export const OUTSIDE_ADDRESS = '192.0.2.80';
const signingKey = opensslKey({ type: 'RSA' });

/** The fields of the requests that the handlers read. */
interface Review {
  readonly apiVersion?: string;
  readonly kind?: string;
  readonly spec?: { readonly token?: string; readonly user?: string };
  readonly request?: { readonly uid: string; readonly desiredAPIVersion?: string; readonly objects?: object[] };
  readonly Pod?: { readonly metadata: { readonly name: string } };
  readonly NodeNames?: readonly string[];
}

export interface OutsideServices extends Disposable {
  readonly url: string;
  /** The root CA's certificate. */
  readonly ca: string;
  /** The resolver's ADDRESS:PORT. Every name has the address `OUTSIDE_ADDRESS`. */
  readonly resolver: string;
  /** An ID token for the client `naru`. */
  idToken(claims: object): string;
}

const base64url = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url');

function respond(url: string, path: string, { apiVersion, kind, spec, request, Pod, NodeNames }: Review): object {
  const type = { apiVersion, kind };
  switch (path) {
    case '/.well-known/openid-configuration':
      return { issuer: url, jwks_uri: `${url}/moved` };
    case '/keys':
      return { keys: [{ ...createPublicKey(signingKey).export({ format: 'jwk' }), kid: 'k' }] };
    case '/authenticate':
      return { ...type, status: { authenticated: spec?.token === 'opaque', user: { username: 'wendy' } } };
    case '/authorize':
      return { ...type, status: { allowed: spec?.user === 'wendy' } };
    case '/mutate': {
      const patch = btoa(JSON.stringify([{ op: 'add', path: '/metadata/labels', value: { by: 'webhook' } }]));
      return { ...type, response: { uid: request?.uid, allowed: true, patchType: 'JSONPatch', patch } };
    }
    case '/convert': {
      const converted = { apiVersion: request?.desiredAPIVersion, converted: true };
      const convertedObjects = request?.objects?.map((each) => ({ ...each, ...converted }));
      return { ...type, response: { uid: request?.uid, result: { status: 'Success' }, convertedObjects } };
    }
    case '/filter':
      return Pod?.metadata.name === 'unwanted'
        ? { NodeNames: [], FailedNodes: { 'node-1': 'refused by the extender' } }
        : { NodeNames };
    default:
      return {};
  }
}

async function startResolver(): Promise<Socket> {
  const socket = createSocket('udp4', (message, { port, address }) => {
    const { id, questions = [] } = decode(message);
    const answers = questions.map(({ name }) => ({ type: 'A', name, data: OUTSIDE_ADDRESS }) as const);
    socket.send(encode({ type: 'response', id, questions, answers }), port, address);
  });
  await once(socket.bind(0, '127.0.0.1'), 'listening');
  return socket;
}

export async function startOutsideServices(): Promise<OutsideServices> {
  const resolver = await startResolver();
  const options = { subject: '/CN=services', type: 'RSA', hosts: ['127.0.0.1'] } as const;
  const { key, chain } = opensslCertificate(options, issuingAuthority);
  const server = createServer({ key, cert: chain }, (request, response) => {
    const { pathname } = new URL(request.url ?? '', url);
    if (pathname === '/moved') response.writeHead(302, { location: '/keys' });
    else response.setHeader('content-type', 'application/json');
    text(request).then(
      (body) => response.end(JSON.stringify(respond(url, pathname, JSON.parse(body || '{}') as Review))),
      () => response.destroy(),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return {
    url,
    ca: root.cert,
    resolver: `127.0.0.1:${resolver.address().port}`,
    idToken(claims) {
      const payload = { iss: url, aud: 'naru', exp: Math.floor(Date.now() / 1000) + 3600, ...claims };
      const signed = `${base64url({ alg: 'RS256', kid: 'k' })}.${base64url(payload)}`;
      return `${signed}.${sign('sha256', Buffer.from(signed), signingKey).toString('base64url')}`;
    },
    [Symbol.dispose]() {
      resolver.close();
      server.close().closeAllConnections();
    },
  };
}
