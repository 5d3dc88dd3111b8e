import { spawn } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { componentMain, eventually, freePort, startStore } from '@naru/testkit';
import { Agent, request as send } from 'undici';
import { CertificateAuthority } from '../../../packages/naru/src/pki/certificate-authority.ts';
import { apiserverFlags } from '../apiserver-flags.ts';
import type { Side } from '../comparison.ts';
import { nextVersionFlags, noTranslation, translationOf } from '../next-version.ts';
import { ORACLE_VERSION, oracleProgram } from '../oracle.ts';
import { decodeBody, decodeFrames, encodeBody, protobufType } from './protobuf-exchange.ts';
import { bodyText, Memory, type Answer, type CorpusRequest, type Json } from './request.ts';

/** kube-apiserver can take over a minute to start while other tests share the cores. */
const READY_DEADLINE_MS = 180_000;
const WATCH_DEADLINE_MS = 60_000;
const OUTPUT_CHARS_MAX = 4000;

const tokens = [
  'secret,admin,admin,system:masters',
  'joe,joe,joe,developers',
  'eve,eve,eve',
  'ann,ann,ann,"auditors,developers"',
].join('\n');

/** Turns off what naru enables by default and Kubernetes does not. */
const upstreamDefaults = ['--feature-gates=ContainerStopSignals=false'];

function flagsOf(side: Side, place: { port: number; etcdServers: string; dir: string }): string[] {
  return [
    ...apiserverFlags({ ...place, authorizationMode: 'RBAC' }),
    '--allow-privileged',
    // Without it, kube-apiserver does not start in a network namespace that has no default route.
    '--advertise-address=192.0.2.1',
    ...(side === 'upstream' ? nextVersionFlags : upstreamDefaults),
  ];
}

/** The configuration that kube-apiserver's recorded answers depend on. */
export const upstreamSetup = {
  version: ORACLE_VERSION,
  tokens,
  flags: flagsOf('upstream', { port: 0, etcdServers: '', dir: '' }),
};

/** Generated once, because an RSA key takes a while. */
let files: Promise<Readonly<Record<string, string>>> | undefined;

async function newFiles(): Promise<Readonly<Record<string, string>>> {
  const authority = await CertificateAuthority.create('corpus');
  const { cert, key } = await authority.issue({
    commonName: 'kube-apiserver',
    hosts: ['127.0.0.1', '10.0.0.1'],
    usages: ['server'],
  });
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const client = await authority.issue({ commonName: 'carol', usages: ['client'] });
  return {
    'client.crt': client.cert,
    'client.key': client.key,
    'ca.crt': authority.pem.cert,
    'apiserver.crt': cert,
    'apiserver.key': key,
    'sa.key': privateKey.export({ type: 'pkcs1', format: 'pem' }).toString(),
    'tokens.csv': `${tokens}\n`,
  };
}

/** The server has refused its flags or configuration files. */
export class ApiserverExitError extends Error {
  override readonly name = 'ApiserverExitError';
}

/** Tells a configuration that naru refuses from a crash. */
const USAGE_EXIT_CODE = 2;

/** Starts an API server's process, and waits until `isReady`. */
async function startServer(
  side: Side,
  flags: readonly string[],
  isReady: () => Promise<boolean>,
): Promise<AsyncDisposable> {
  await using stack = new AsyncDisposableStack();
  const [program, ...args] =
    side === 'ours' ? [process.execPath, componentMain('apiserver')] : [oracleProgram('kube-apiserver')];
  const child = spawn(program, [...args, ...flags], { stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk: Buffer) => (output = (output + chunk.toString()).slice(-OUTPUT_CHARS_MAX)));
  const closed = once(child, 'close');
  const kill = (): boolean => child.kill('SIGKILL');
  process.once('exit', kill);
  stack.defer(async () => {
    // A killed process would not write its coverage.
    child.kill(side === 'ours' ? 'SIGTERM' : 'SIGKILL');
    await closed;
    process.off('exit', kill);
  });
  const hasExited = (): boolean => child.exitCode !== null;
  await eventually(async () => hasExited() || (await isReady()), { deadlineMs: READY_DEADLINE_MS });
  if (!hasExited()) return stack.move();
  await closed;
  const isRefusal = side === 'upstream' || child.exitCode === USAGE_EXIT_CODE;
  throw new (isRefusal ? ApiserverExitError : Error)(`the API server exited with ${child.exitCode}: ${output}`);
}

/** naru's API server on the in-memory store, or kube-apiserver on etcd, with the same flags. `npm test` runs naru's from its bundle. */
export class ApiserverUnderTest implements AsyncDisposable {
  /** Contains `ca.crt`, `sa.key`, and the `client.crt` and `client.key` of a user. It is deleted on disposal. */
  readonly dir: string;
  readonly storeUrl: string;
  /** The values of the `{{…}}` placeholders in requests. */
  readonly memory = new Memory();
  readonly #side: Side;
  readonly #agent = new Agent({ allowH2: false, connect: { rejectUnauthorized: false }, bodyTimeout: 0 });
  #port = 0;
  #resources: AsyncDisposable | undefined;

  private constructor(side: Side, { dir, storeUrl }: { dir: string; storeUrl: string }) {
    this.dir = dir;
    this.#side = side;
    this.storeUrl = storeUrl;
  }

  static async start(side: Side, moreFlags: readonly string[] = []): Promise<ApiserverUnderTest> {
    await using stack = new AsyncDisposableStack();
    const dir = await mkdtemp(join(tmpdir(), 'naru-differential-'));
    stack.defer(async () => await rm(dir, { recursive: true, force: true }));
    for (const [name, content] of Object.entries(await (files ??= newFiles())))
      await writeFile(join(dir, name), content);
    const { clientUrl } = stack.use(await startStore(side === 'ours' ? 'in-memory' : 'etcd'));
    const server = new ApiserverUnderTest(side, { dir, storeUrl: clientUrl });
    const hasOwnAuthorizers = moreFlags.some((flag) => /^--authorization-(?:mode|config)=/u.test(flag));
    server.#port = await freePort();
    const flags = flagsOf(side, { port: server.#port, etcdServers: clientUrl, dir }).filter(
      (flag) => !hasOwnAuthorizers || !flag.startsWith('--authorization-mode='),
    );
    const isReady = async (): Promise<boolean> =>
      (await server.#once({ name: '', method: 'GET', path: '/readyz' })).status === 200;
    stack.use(await startServer(side, [...flags, ...moreFlags], isReady));
    server.#resources = stack.move();
    return server;
  }

  get url(): string {
    return `https://127.0.0.1:${this.#port}`;
  }

  async ask(request: CorpusRequest): Promise<Answer> {
    const answer = await (
      request.until === undefined ? this.#once(request) : this.#until(request, request.until)
    ).catch(closedConnection);
    if (request.keep !== undefined) this.memory.keep(request.keep, answer.body);
    const { part = [] } = request;
    return { ...answer, body: part.reduce((body, field) => (body as Json | undefined)?.[field], answer.body) };
  }

  async #until(request: CorpusRequest, done: (answer: Answer) => boolean): Promise<Answer> {
    let answer: Answer | undefined;
    const isDone = async (): Promise<boolean> => {
      answer = await this.#once(request);
      return done(answer);
    };
    // If the condition is never met, the last answer shows up as a difference.
    await eventually(isDone).catch((error: unknown) => {
      if (answer === undefined) throw error;
    });
    return answer ?? (await this.#once(request));
  }

  async #once(request: CorpusRequest): Promise<Answer> {
    const { token = 'secret', type = 'application/json' } = request;
    const { toBeta, toStable } = this.#side === 'upstream' ? translationOf(request.path) : noTranslation;
    const stable = bodyText(request, this.memory);
    const body = stable === undefined ? undefined : toBeta(stable);
    const watch = request.events === undefined ? {} : { signal: AbortSignal.timeout(WATCH_DEADLINE_MS) };
    const path = toBeta(this.memory.fill(request.path));
    const isProtobuf = request.encoding === 'protobuf';
    const encoded = isProtobuf && body !== undefined && type === 'application/json' ? encodeBody(body) : undefined;
    const answer = await send(this.url + path, {
      method: request.method,
      dispatcher: this.#agent,
      headers: {
        // The first word is the field manager.
        'user-agent': 'corpus/1',
        ...(token === '' ? {} : { authorization: `Bearer ${token}` }),
        ...(body === undefined ? {} : { 'content-type': encoded === undefined ? type : protobufType }),
        ...(isProtobuf ? { accept: `${protobufType}, application/json` } : {}),
        ...request.headers,
      },
      ...watch,
      ...(body === undefined ? {} : { body: encoded ?? body }),
    });
    const headers = Object.fromEntries(
      Object.entries(answer.headers).map(([name, value]) => [name, [value].flat().join('; ')]),
    );
    const { statusCode: status } = answer;
    const contentType = headers['content-type'] ?? '';
    const isEncoded = contentType.startsWith(protobufType);
    if (request.events !== undefined && status === 200) {
      const lines = isEncoded ? decodeFrames(answer.body) : answer.body;
      return { status, headers, body: JSON.parse(toStable(JSON.stringify(await readEvents(lines, request.events)))) };
    }
    const bytes = Buffer.from(await answer.body.arrayBuffer());
    const text = toStable(isEncoded && bytes.length > 0 ? decodeBody(bytes) : bytes.toString());
    return { status, headers, body: parse(text, isEncoded ? 'application/json' : contentType) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#agent.destroy();
    await this.#resources?.[Symbol.asyncDispose]();
  }
}

/** A server that panics closes the connection. @throws any other error */
function closedConnection(error: unknown): Answer {
  if ((error as { code?: string }).code !== 'UND_ERR_SOCKET') throw error;
  return { status: 0, headers: {}, body: 'the connection was closed' };
}

function parse(text: string, contentType: string): unknown {
  if (!contentType.startsWith('application/json')) return text;
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

interface Event {
  readonly type: string;
  readonly object: { readonly metadata?: { readonly name?: string } };
}

function isDeletionOf(event: Event, name: string): boolean {
  return event.type === 'DELETED' && event.object.metadata?.name === name;
}

/** The events of a watch until enough have come or the server ends it. */
async function readEvents(
  stream: AsyncIterable<Buffer>,
  enough: NonNullable<CorpusRequest['events']>,
): Promise<unknown[]> {
  const events: unknown[] = [];
  let rest = '';
  try {
    for await (const chunk of stream) {
      const lines = (rest + chunk.toString()).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) {
        const event = JSON.parse(line) as Event;
        events.push(event);
        if (typeof enough === 'number' ? events.length === enough : isDeletionOf(event, enough.deleted)) return events;
      }
    }
  } catch (error) {
    // Fewer events than expected are a difference like any other.
    events.push(`the watch ended: ${error instanceof Error ? error.name : String(error)}`);
  }
  return events;
}
