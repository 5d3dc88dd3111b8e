// Gateway API objects, backends and clients for tests.
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Client, credentials, Metadata, Server, ServerCredentials, status, type handleUnaryCall } from '@grpc/grpc-js';
import type { ConditionLike, CustomResourceDefinition, Resource } from '@naru/api';
import { Agent, request } from 'undici';
import {
  gatewayClasses,
  gateways,
  grpcRoutes,
  httpRoutes,
  referenceGrants,
  type GRPCRouteMatch,
  type HTTPRouteMatch,
  type RouteRule,
} from '../src/plan/gateway/objects.ts';

export const apiVersion = 'gateway.networking.k8s.io/v1';
export const gatewayResources: readonly Resource[] = [
  gatewayClasses,
  gateways,
  httpRoutes,
  referenceGrants,
  grpcRoutes,
];

/** A CRD without a schema, so that neither defaults nor validation help the controller. */
export function definitionOf({ resource, group, kind, version, namespaced }: Resource): CustomResourceDefinition {
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${resource}.${group}`, annotations: { 'api-approved.kubernetes.io': 'unapproved, for tests' } },
    spec: {
      group,
      scope: namespaced ? 'Namespaced' : 'Cluster',
      names: { plural: resource, kind },
      versions: [{ name: version, served: true, storage: true, schema, subresources: { status: {} } }],
    },
    status: {
      conditions: [{ type: 'Established', status: 'True' }],
      acceptedNames: { plural: resource, kind },
      storedVersions: [version],
    },
  };
}

export const reasons = (conditions: readonly ConditionLike[] = []): Record<string, string> =>
  Object.fromEntries(conditions.map((each) => [each.type, `${each.status} ${each.reason}`]));

export const prefix = (value: string): HTTPRouteMatch => ({ path: { type: 'PathPrefix', value } });
export const exact = (value: string): HTTPRouteMatch => ({ path: { type: 'Exact', value } });

/** A rule that sends the matches to port 80 of a Service. */
export const ruleTo = (name: string, ...matches: readonly (HTTPRouteMatch | GRPCRouteMatch)[]): RouteRule => ({
  matches,
  backendRefs: [{ name, port: 80 }],
});

export interface TestBackend extends Disposable {
  readonly port: number;
}

/** Responds with its name and the request. `?delay=MS` delays the response. */
export async function startHttpBackend(name: string): Promise<TestBackend> {
  const server = createServer(({ url = '/', headers }, response) => {
    const respond = (): void => void response.end(JSON.stringify({ backend: name, url, headers }));
    const timer = setTimeout(respond, Number(/delay=(\d+)/u.exec(url)?.[1] ?? 0));
    response.on('close', () => clearTimeout(timer));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return { port: (server.address() as AddressInfo).port, [Symbol.dispose]: () => server.close().closeAllConnections() };
}

const serialize = (text: string): Buffer => Buffer.from(text);
const deserialize = (bytes: Buffer): string => bytes.toString();

/** Answers the methods A, B and C of the services `test.One` and `test.Two` with its name. */
export async function startGrpcBackend(name: string): Promise<TestBackend> {
  const server = new Server();
  const answer: handleUnaryCall<string, string> = (_call, respond) => respond(null, name);
  for (const service of ['test.One', 'test.Two'])
    for (const method of 'ABC') server.register(`/${service}/${method}`, answer, serialize, deserialize, 'unary');
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    ),
  );
  return { port, [Symbol.dispose]: () => server.forceShutdown() };
}

export interface Question {
  readonly host?: string;
  readonly path?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Use TLS, and require this certificate. */
  readonly ca?: string;
  /** The client's address. */
  readonly from?: string;
}

export interface Answer {
  /** The backend's name, or else the status code. */
  readonly outcome: string | number;
  readonly headers: IncomingHttpHeaders;
  /** The request as the backend received it. */
  readonly seen: { readonly url: string; readonly headers: IncomingHttpHeaders } | undefined;
}

/** @param target HOST:PORT */
export async function ask(target: string, question: Question = {}): Promise<Answer> {
  const { host = 'any.test', path = '/', headers, ca, from } = question;
  const dispatcher = new Agent({
    ...(ca === undefined ? {} : { connect: { ca, servername: host } }),
    ...(from === undefined ? {} : { localAddress: from }),
  });
  try {
    const url = `${ca === undefined ? 'http' : 'https'}://${target}${path}`;
    const response = await request(url, { headers: { host, ...headers }, dispatcher });
    const text = await response.body.text();
    const seen = text.startsWith('{') ? (JSON.parse(text) as Answer['seen'] & { readonly backend: string }) : undefined;
    return { outcome: seen?.backend ?? response.statusCode, headers: response.headers, seen };
  } finally {
    await dispatcher.destroy();
  }
}

/** Makes `count` gRPC calls on one connection. @returns for each the backend's name, or else the name of the status code */
export async function call(target: string, question: Question, count = 1): Promise<string[]> {
  const { host = 'any.test', path = '/test.One/A', headers = {}, ca } = question;
  const client = new Client(
    target,
    ca === undefined ? credentials.createInsecure() : credentials.createSsl(Buffer.from(ca)),
    {
      'grpc.default_authority': host,
      'grpc.ssl_target_name_override': host,
      'grpc.enable_http_proxy': 0,
      'grpc.use_local_subchannel_pool': 1,
    },
  );
  const metadata = Metadata.fromHttp2Headers(headers);
  const outcomes: string[] = [];
  while (outcomes.length < count)
    outcomes.push(
      await new Promise<string>((resolve) =>
        client.makeUnaryRequest(path, serialize, deserialize, 'request', metadata, (error, text = '') =>
          resolve(error === null ? text : status[error.code]),
        ),
      ),
    );
  client.close();
  return outcomes;
}
