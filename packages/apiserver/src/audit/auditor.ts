/** Builds the audit events (audit.k8s.io/v1) of requests. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isIP } from 'node:net';
import { TLSSocket } from 'node:tls';
import { formatMicroTime, parseJson } from '@naru/api';
import type { Clock, Environment } from '@naru/component';
import type { UserInfo } from '../authentication/authenticator.ts';
import type { RequestInfo } from '../request/request-info.ts';
import type { AuditLog } from './audit-log.ts';
import type { AuditDecision, AuditPolicy, AuditStage } from './audit-policy.ts';

/** Larger request and response bodies are omitted from audit events. */
const BODY_BYTES_MAX = 3 * 1024 * 1024;

export interface AuditedRequest {
  readonly info: RequestInfo;
  readonly raw: IncomingMessage;
  readonly response: ServerResponse;
  readonly longRunning: boolean;
}

/** Collects the details of one request for its audit events. */
export interface AuditEntry {
  annotate(key: string, value: string): void;
  setImpersonatedUser(user: UserInfo): void;
  /**
   * Records the JSON request body and the response body, as far as the audit level allows. Call it only for this server's own API
   * objects: proxied bodies can hold arbitrary data.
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
   * Starts auditing an authenticated request and logs each of its stages. Returns undefined if the audit level is None. The
   * policy is evaluated for the authenticated user, so that impersonation cannot evade it.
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

  /** Logs a request that was rejected before or by authentication, as a single ResponseStarted event. */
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

/** The user in audit events of unauthenticated requests. */
const unknownUser: UserInfo = { name: '', groups: [] };

/** The source IPs of a request: X-Forwarded-For, X-Real-IP, then the peer address. */
function sourcesOf({ headers, socket }: IncomingMessage): string[] {
  const forwarded = [headers['x-forwarded-for'] ?? []].flat().flatMap((each) => each.split(','));
  const real = [headers['x-real-ip'] ?? []].flat();
  const sources = [...forwarded, ...real, socket.remoteAddress ?? ''].map((each) => each.trim());
  return [...new Set(sources.filter((each) => isIP(each) !== 0))];
}

/** The audit message for a failed authentication. It lists the kinds of credentials that the request carried. */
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
    return parseJson(body.toString());
  } catch {
    // Omit the invalid body from the event. The handler rejects the request.
    return undefined;
  }
}

function cleaned<T extends object>(bodies: T, { omitManagedFields }: AuditDecision): T {
  if (!omitManagedFields) return bodies;
  return parseJson(JSON.stringify(bodies, (key, value: unknown) => (key === 'managedFields' ? undefined : value))) as T;
}

/** Captures an uncompressed JSON response body that is written by a single `end` call. Streamed responses are not captured. */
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
