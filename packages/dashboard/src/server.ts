/** The dashboard's HTTP server: the page's files, and the API that the page calls with its token. */
import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { isStatusError, newBadRequest, newStatusError, type Stored } from '@naru/api';
import { RestClient, type RestClientOptions } from '@naru/client';
import {
  onUpgrade,
  upgradeResponse,
  UsageError,
  withoutSchemas,
  type Environment,
  type HostPort,
} from '@naru/component';
import { validate, type NamedSchema, type ValueOf } from '@naru/component/configuration';
import { acceptWebSocket, handshakeProblem, isWebSocketRequest } from '@naru/component/web-socket';
import { fastify, type FastifyError, type FastifyInstance } from 'fastify';
import { checkOrigin, hasToken, securityHeaders } from './access.ts';
import { Audience, PAGES_MAX } from './audience.ts';
import type { ControlPlane } from './control-plane.ts';
import { example } from './example-names.ts';
import { FIELD_MANAGER, runExampleAction, type ExampleOptions } from './example.ts';
import { readLogTail } from './pod-log.ts';
import { STREAM_PROTOCOL, type ExampleAction, type ExampleView, type Refusal } from './protocol.ts';
import type { Recording } from './recording.ts';
import * as schemas from './route-schema.ts';

const BODY_BYTES_MAX = 1024;
const ACTION_TIMEOUT_MS = 15_000;
const CLOSE_TIMEOUT_MS = 1_000;

/** The page's files, by route. */
const pageFiles = {
  '/': ['index.html', 'text/html; charset=utf-8'],
  '/page.mjs': ['page.mjs', 'text/javascript; charset=utf-8'],
  '/style.css': ['style.css', 'text/css; charset=utf-8'],
  '/icon.svg': ['icon.svg', 'image/svg+xml'],
} as const;

export interface DashboardOptions {
  readonly listen: HostPort;
  /** The directory of the bundled page. */
  readonly pageDir: string;
  /** The credentials of the dashboard's own identity. */
  readonly api: RestClientOptions;
  readonly controlPlane: ControlPlane;
  /** The command that prints the dashboard's URL, as the user would type it. */
  readonly urlCommand: string;
  readonly example: Pick<ExampleOptions, 'manifest' | 'grant'> & {
    /** The manifest's path as the user would type it. */
    readonly file: string;
    /** The Ingress's HTTP port on the user's localhost. */
    readonly ingressPort: number;
  };
}

export interface Dashboard extends AsyncDisposable {
  readonly port: number;
  /** A new secret for each start. */
  readonly token: string;
}

function newApp({ logger }: Environment): FastifyInstance {
  const app = fastify({
    bodyLimit: BODY_BYTES_MAX,
    forceCloseConnections: true,
    exposeHeadRoutes: false,
    schemaController: withoutSchemas,
  });
  onUpgrade(app.server, (request, socket) => app.routing(request, upgradeResponse(request, socket)));
  app.setValidatorCompiler<NamedSchema>(({ schema }) => (data) => {
    try {
      return { value: validate(schema, data) };
    } catch (error) {
      if (error instanceof UsageError) return { error };
      throw error;
    }
  });
  app.addHook('onRequest', async ({ headers }, reply) => {
    for (const [name, value] of Object.entries(securityHeaders)) reply.raw.setHeader(name, value);
    const message = checkOrigin(headers);
    if (message !== undefined) await reply.code(403).send({ message });
  });
  app.setErrorHandler(async (error: FastifyError, _request, reply) => {
    const { message, statusCode } = error;
    // 401 means that the page's own token is invalid.
    if (isStatusError(error)) return await reply.code(error.code === 401 ? 502 : error.code).send({ message });
    if (statusCode === undefined) logger.debug({ err: error }, 'a dashboard request failed');
    return await reply.code(statusCode ?? 502).send({ message });
  });
  return app;
}

/** The stream is a WebSocket, because those do not count toward a browser's limit of six HTTP/1.1 connections per host. */
function addStreamRoutes(api: FastifyInstance, audience: Audience, example: ExampleView): void {
  const checkRoom = (): void => {
    if (audience.isFull) throw newStatusError('TooManyRequests', `at most ${PAGES_MAX} pages can be open`);
  };
  // A browser does not tell a page why a handshake was refused, so the page asks here first.
  api.get('/access', () => {
    checkRoom();
    return {};
  });
  api.get('/stream', ({ raw }, reply) => {
    const problem = isWebSocketRequest(raw) ? handshakeProblem(raw) : 'the stream is a WebSocket';
    if (problem !== undefined) throw newBadRequest(problem);
    checkRoom();
    reply.hijack().raw.detachSocket(raw.socket);
    const page = acceptWebSocket(raw, raw.socket, STREAM_PROTOCOL, {
      ignoresMessages: true,
      closeTimeout: CLOSE_TIMEOUT_MS,
    });
    if (page !== undefined) audience.add(page, { example });
  });
}

function addReadRoutes(api: FastifyInstance, audience: Audience, client: RestClient): void {
  type ByUid = { Params: ValueOf<typeof schemas.uidSchema> };
  const byUid = { schema: { params: schemas.uidSchema } };
  const notFound = (): Error => newStatusError('NotFound', 'the object does not exist');
  const find = (uid: string): readonly [Recording, Stored] => {
    const { recording } = audience;
    const object = recording?.object(uid);
    if (recording === undefined || object === undefined) throw notFound();
    return [recording, object];
  };
  api.get<ByUid>('/objects/:uid', byUid, ({ params }) => {
    const [recording, object] = find(params.uid);
    return recording.detailsOf(object);
  });
  api.get<ByUid>('/pods/:uid/life', byUid, ({ params }) => {
    const life = audience.recording?.lifeOf(params.uid);
    if (life === undefined) throw notFound();
    return life;
  });
  api.get<ByUid & { Querystring: ValueOf<typeof schemas.logQuerySchema> }>(
    '/pods/:uid/log',
    { schema: { params: schemas.uidSchema, querystring: schemas.logQuerySchema } },
    async ({ params, query: { container } }) => {
      const [, pod] = find(params.uid);
      if (pod.kind !== 'Pod') throw notFound();
      return await readLogTail(client, pod, container);
    },
  );
}

function addActionRoutes(api: FastifyInstance, controlPlane: ControlPlane, options: ExampleOptions): void {
  const bodies = {
    deploy: schemas.emptySchema,
    rollOut: schemas.rollOutSchema,
    rollBack: schemas.rollBackSchema,
    scale: schemas.scaleSchema,
    deletePod: schemas.podSchema,
  } satisfies Record<ExampleAction['action'], NamedSchema>;
  for (const [action, body] of Object.entries(bodies))
    api.post<{ Body: Record<string, unknown> }>(`/example/${action}`, { schema: { body } }, async (request) => {
      await runExampleAction({ ...request.body, action } as ExampleAction, options);
      return {};
    });
  api.post<{ Params: ValueOf<typeof schemas.processSchema> }>(
    '/processes/:name/:action',
    { schema: { params: schemas.processSchema, body: schemas.emptySchema } },
    async ({ params: { name, action } }) => {
      const command = (await controlPlane.processes()).find((each) => each.name === name)?.commands[action];
      if (command === undefined) throw newStatusError('NotFound', `unknown process: ${name}`);
      if (controlPlane.control === undefined)
        throw newStatusError('MethodNotAllowed', `the dashboard does not manage this process; run: ${command}`);
      await controlPlane.control(action, name);
      return {};
    },
  );
}

/** @throws Error with the code EADDRINUSE if the port is taken */
export async function startDashboard(options: DashboardOptions, environment: Environment): Promise<Dashboard> {
  const { controlPlane, pageDir, urlCommand } = options;
  const token = randomBytes(24).toString('base64url');
  await using cleanup = new AsyncDisposableStack();
  const access = { ...options.api, userAgent: FIELD_MANAGER };
  const client = cleanup.use(new RestClient({ ...access, timeoutMs: ACTION_TIMEOUT_MS }));
  const app = cleanup.adopt(newApp(environment), async (each) => await each.close());
  // Disposed first, because closing the server waits for the WebSockets.
  const audience = cleanup.use(new Audience({ controlPlane, api: access, client }, environment));
  for (const [route, [file, type]] of Object.entries(pageFiles))
    app.get(route, async (_request, reply) => await reply.type(type).send(await readFile(join(pageDir, file))));
  const { file, ingressPort, manifest, grant } = options.example;
  const { host, ...names } = example;
  const exampleView = { ...names, file, url: `http://${host}:${ingressPort}/` };
  await app.register(
    (api, _options, done) => {
      api.addHook('onRequest', async ({ headers }, reply) => {
        if (hasToken(headers, token)) return;
        const message = `the token is missing or invalid; \`${urlCommand}\` prints the current URL`;
        await reply
          .code(401)
          .header('www-authenticate', 'Bearer')
          .send({ message, urlCommand } satisfies Refusal);
      });
      addStreamRoutes(api, audience, exampleView);
      addReadRoutes(api, audience, client);
      addActionRoutes(api, controlPlane, { client, clock: environment.clock, manifest, grant });
      done();
    },
    { prefix: '/api' },
  );
  await app.listen(options.listen);
  const owned = cleanup.move();
  const { port } = app.server.address() as AddressInfo;
  return { port, token, [Symbol.asyncDispose]: async () => await owned.disposeAsync() };
}
