/** A server configuration, and what to ask a server that accepts it. */
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { TestAuthority } from '@naru/testkit';
import type { Side } from '../comparison.ts';
import { ApiserverExitError, ApiserverUnderTest } from '../differential/apiserver-under-test.ts';
import type { Answer, CorpusRequest } from '../differential/request.ts';

/** The results of a scenario's cases, by name. */
export type Results = Record<string, unknown>;

export interface Scenario {
  readonly name: string;
  /** In flags and files, `{{dir}}` is the directory of the files, `{{mock}}` the mock's URL, and `{{ca}}` its CA in JSON. */
  readonly flags: readonly string[];
  /** An object is written as JSON. `ca.crt` is always there. */
  readonly files?: Readonly<Record<string, string | object>>;
  /** Without it, the result is only whether the server starts. */
  run?(context: Context): Promise<Results>;
}

export interface Context {
  readonly server: ApiserverUnderTest;
  readonly dir: string;
  readonly mock: Mock;
  readonly ask: (method: CorpusRequest['method'], path: string, more?: Partial<CorpusRequest>) => Promise<Answer>;
}

type Responder = (request: IncomingMessage, body: string, response: ServerResponse) => unknown;

/** An HTTPS server on loopback, which plays the OIDC issuer, the webhooks and the kubelet. */
export interface Mock {
  readonly server: Server;
  readonly url: string;
  /** A result other than undefined is sent: a string as it is, and anything else as JSON. */
  respond: Responder;
}

const authority = await TestAuthority.create('mock-ca');
const serving = await authority.issue({ subject: [{ CN: ['mock'] }], hosts: ['127.0.0.1'] });

async function startMock(): Promise<Mock & Disposable> {
  const serve = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const result = mock.respond(request, await text(request), response.setHeader('content-type', 'application/json'));
    if (result !== undefined) response.end(typeof result === 'string' ? result : JSON.stringify(result));
  };
  const server = createServer(
    serving,
    (request, response) => void serve(request, response).catch(() => response.destroy()),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const mock: Mock & Disposable = {
    server,
    url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`,
    respond: () => ({}),
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  };
  return mock;
}

export async function runScenario(side: Side, scenario: Scenario): Promise<Results> {
  await using stack = new AsyncDisposableStack();
  const dir = await mkdtemp(join(tmpdir(), 'naru-security-'));
  stack.defer(async () => await rm(dir, { recursive: true, force: true }));
  const mock = stack.use(await startMock());
  const fill = (template: string): string =>
    template
      .replaceAll('{{dir}}', dir)
      .replaceAll('{{mock}}', mock.url)
      .replaceAll('"{{ca}}"', JSON.stringify(authority.cert));
  for (const [name, content] of Object.entries({ 'ca.crt': authority.cert, ...scenario.files }))
    await writeFile(join(dir, name), fill(typeof content === 'string' ? content : JSON.stringify(content)));
  const server = await ApiserverUnderTest.start(side, scenario.flags.map(fill)).catch((error: unknown) => {
    if (!(error instanceof ApiserverExitError)) throw error;
  });
  if (server === undefined) return { starts: false };
  stack.use(server);
  const ask: Context['ask'] = async (method, path, more) => await server.ask({ name: '', method, path, ...more });
  const results = JSON.stringify({ starts: true, ...(await scenario.run?.({ server, dir, mock, ask })) });
  return JSON.parse(results.replaceAll(mock.url, 'MOCK')) as Results;
}

/** The status code, with the message of a failure. */
export function outcomeOf({ status, body }: Answer): string {
  return status < 400 ? String(status) : `${status} ${(body as { message?: string }).message}`;
}

/** A kubeconfig for a webhook at the mock. */
export function webhookKubeconfig(cluster: object = {}): object {
  return {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [
      { name: 'c', cluster: { server: '{{mock}}/review', 'certificate-authority': '{{dir}}/ca.crt', ...cluster } },
    ],
    users: [{ name: 'u', user: {} }],
    contexts: [{ name: 'x', context: { cluster: 'c', user: 'u' } }],
    'current-context': 'x',
  };
}

export const SELF_REVIEW = '/apis/authentication.k8s.io/v1/selfsubjectreviews';

/** The user that a token authenticates as, or the status code. */
export async function whoAmI({ ask }: Pick<Context, 'ask'>, token: string): Promise<unknown> {
  const { status, body } = await ask('POST', SELF_REVIEW, { token, body: {}, part: ['status', 'userInfo'] });
  return status === 201 ? body : status;
}
