/** What is logged of requests (audit.k8s.io/v1 Event). */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isIP } from 'node:net';
import { TLSSocket } from 'node:tls';
import { formatMicroTime } from '@naru/api';
import type { Clock, Environment } from '@naru/component';
import type { UserInfo } from '../authentication/authenticator.ts';
import type { RequestInfo } from '../request/request-info.ts';
import type { AuditLog } from './audit-log.ts';
import type { AuditDecision, AuditPolicy, AuditStage } from './audit-policy.ts';

/** Longest body that an event holds. */
const BODY_BYTES_MAX = 3 * 1024 * 1024;

export interface AuditedRequest {
  readonly info: RequestInfo;
  readonly raw: IncomingMessage;
  readonly response: ServerResponse;
  readonly longRunning: boolean;
}

/** One request's entry in the log. */
export interface AuditEntry {
  annotate(key: string, value: string): void;
  /** Tells for whom the request is taken. */
  setImpersonatedUser(user: UserInfo): void;
  /**
   * Tells that the request is about objects of this server, with the body as JSON: they belong to the log. What
   * passes through to others does not: it may be anything.
   */
  recordBodies(body: Buffer | undefined): void;
}

interface Bodies {
  requestObject?: unknown;
  responseObject?: unknown;
}

export class Auditor {
  readonly #policy: AuditPolicy;
  readonly #log: Pick<AuditLog, 'write'>;
  readonly #clock: Clock;
  readonly #uuid: () => string;

  constructor(policy: AuditPolicy, log: Pick<AuditLog, 'write'>, { clock, uuid }: Pick<Environment, 'clock' | 'uuid'>) {
    this.#policy = policy;
    this.#log = log;
    this.#clock = clock;
    this.#uuid = uuid;
  }

  /**
   * Logs the request of `user`, who has shown who they are, as it goes on; undefined: it is none of the log's business. That
   * is decided by who sends it, not by whom they impersonate: nobody hides behind another.
   */
  begin(request: AuditedRequest, user: UserInfo): AuditEntry | undefined {
    const { info, response, longRunning } = request;
    const decision = this.#policy.decide(info, user);
    if (decision.level === 'None') return undefined;
    const annotations: Record<string, string> = {};
    const bodies: Bodies = {};
    let impersonated: UserInfo | undefined;
    const write = this.#writer(request, decision, user);
    const log = (stage: AuditStage, more: object = {}): void =>
      write(stage, {
        ...(impersonated === undefined ? {} : { impersonatedUser: userOf(impersonated) }),
        ...more,
        ...(Object.keys(annotations).length === 0 ? {} : { annotations }),
      });
    log('RequestReceived');
    if (longRunning)
      onceStarted(response, () => log('ResponseStarted', { ...bodies, responseStatus: statusOf(response, undefined) }));
    response.once('close', () => {
      const clean = cleaned(bodies, decision);
      log('ResponseComplete', { ...clean, responseStatus: statusOf(response, bodies.responseObject) });
    });
    return {
      annotate: (key, value) => {
        annotations[key] = value;
      },
      setImpersonatedUser: (other) => {
        impersonated = other;
      },
      recordBodies: (body) => {
        if (decision.level === 'Metadata') return;
        if (body !== undefined && body.length <= BODY_BYTES_MAX) bodies.requestObject = parsed(body);
        if (decision.level === 'RequestResponse')
          captureResponse(response, (object) => (bodies.responseObject = object));
      },
    };
  }

  /** Logs a request that is refused before it is known who sends it: once, when it is answered. */
  logRejected(request: AuditedRequest, message: string): void {
    const { info, response } = request;
    const decision = this.#policy.decide(info, unknownUser);
    if (decision.level === 'None') return;
    const write = this.#writer(request, decision, unknownUser);
    onceStarted(response, () =>
      write('ResponseStarted', { responseStatus: { ...statusOf(response, undefined), message } }),
    );
  }

  #writer(
    { info, raw, response }: AuditedRequest,
    { level, omitStages }: AuditDecision,
    user: UserInfo,
  ): (stage: AuditStage, more: object) => void {
    const given = raw.headers['audit-id'];
    const auditID = typeof given === 'string' && given !== '' ? given : this.#uuid();
    if (!response.headersSent) response.setHeader('audit-id', auditID);
    const received = formatMicroTime(this.#clock.now());
    return (stage, more) => {
      if (omitStages.has(stage)) return;
      this.#log.write({
        kind: 'Event',
        apiVersion: 'audit.k8s.io/v1',
        level,
        auditID,
        stage,
        requestURI: raw.url ?? '',
        verb: info.verb,
        user: userOf(user),
        sourceIPs: sourcesOf(raw),
        ...(raw.headers['user-agent'] === undefined ? {} : { userAgent: raw.headers['user-agent'] }),
        ...(info.isResourceRequest ? { objectRef: referenceOf(info) } : {}),
        requestReceivedTimestamp: received,
        stageTimestamp: formatMicroTime(this.#clock.now()),
        ...more,
      });
    };
  }
}

/** Who has not shown who they are. */
const unknownUser: UserInfo = { name: '', groups: [] };

/** Where proxies say that the request comes from, and the last of them. */
function sourcesOf({ headers, socket }: IncomingMessage): string[] {
  const forwarded = [headers['x-forwarded-for'] ?? []].flat().flatMap((each) => each.split(','));
  const real = [headers['x-real-ip'] ?? []].flat();
  const sources = [...forwarded, ...real, socket.remoteAddress ?? ''].map((each) => each.trim());
  return [...new Set(sources.filter((each) => isIP(each) !== 0))];
}

/** What a request that nobody is known by has tried to be known by. */
export function attemptedAuthentication({ headers, socket }: IncomingMessage): string {
  const attempted = [
    ...(/^basic /iu.test(headers.authorization ?? '') ? ['basic'] : []),
    ...(/^bearer /iu.test(headers.authorization ?? '') ? ['bearer'] : []),
    ...(socket instanceof TLSSocket && socket.getPeerX509Certificate() !== undefined ? ['x509'] : []),
  ];
  return attempted.length === 0
    ? 'Authentication failed, no credentials provided'
    : `Authentication failed, attempted: ${attempted.join(', ')}`;
}

function userOf({ name, uid, groups, extra }: UserInfo): object {
  return {
    username: name,
    ...(uid === undefined || uid === '' ? {} : { uid }),
    ...(groups.length === 0 ? {} : { groups }),
    ...(extra === undefined ? {} : { extra }),
  };
}

function referenceOf({ group, version, resource, namespace, name, subresource }: RequestInfo): object {
  return {
    resource,
    ...(namespace === '' ? {} : { namespace }),
    ...(name === '' ? {} : { name }),
    ...(group === '' ? {} : { apiGroup: group }),
    apiVersion: version,
    ...(subresource === '' ? {} : { subresource }),
  };
}

function statusOf({ statusCode }: ServerResponse, body: unknown): object {
  const { kind, status, message, reason } = (body ?? {}) as Record<string, unknown>;
  return { metadata: {}, ...(kind === 'Status' ? { status, message, reason } : {}), code: statusCode };
}

function parsed(body: Buffer): unknown {
  try {
    return JSON.parse(body.toString());
  } catch {
    // What cannot be read is not an object; the request fails for it.
    return undefined;
  }
}

function cleaned<T extends object>(bodies: T, { omitManagedFields }: AuditDecision): T {
  if (!omitManagedFields) return bodies;
  return JSON.parse(
    JSON.stringify(bodies, (key, value: unknown) => (key === 'managedFields' ? undefined : value)),
  ) as T;
}

/** Keeps the JSON of an answer that is written at once; streams are not kept. */
function captureResponse(response: ServerResponse, keep: (body: unknown) => void): void {
  const end = response.end.bind(response) as (...args: unknown[]) => ServerResponse;
  response.end = ((...args: unknown[]) => {
    const [chunk] = args;
    const isJson = String(response.getHeader('content-type') ?? '').startsWith('application/json');
    const isPlain = response.getHeader('content-encoding') === undefined;
    if (
      isJson &&
      isPlain &&
      (typeof chunk === 'string' || chunk instanceof Uint8Array) &&
      chunk.length <= BODY_BYTES_MAX
    )
      keep(parsed(Buffer.from(chunk as Uint8Array)));
    return end(...args);
  }) as typeof response.end;
}

function onceStarted(response: ServerResponse, onStart: () => void): void {
  const writeHead = response.writeHead.bind(response) as (...args: unknown[]) => ServerResponse;
  let notified = false;
  response.writeHead = (...args: unknown[]) => {
    const result = writeHead(...args);
    if (!notified) onStart();
    notified = true;
    return result;
  };
}
