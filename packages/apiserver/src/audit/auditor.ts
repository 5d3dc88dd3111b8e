/** Builds the audit events (audit.k8s.io/v1) of requests. */
import { isIP } from 'node:net';
import { formatMicroTime, isJsonObject, pushAll, type ObjectMeta, type Status } from '@naru/api';
import type { Clock, Environment } from '@naru/component';
import type { HttpRequest, HttpResponse } from '@naru/component/http2';
import type { UserInfo } from '../authentication/authenticator.ts';
import type { RequestInfo } from '../request/request-info.ts';
import type { AuditLog } from './audit-log.ts';
import type { AuditDecision, AuditPolicy, AuditStage } from './audit-policy.ts';

const USER_AGENT_LENGTH_MAX = 1024;
/** The event of a response that carries its object to the auditor. */
const responseObjectEvent = Symbol('response object');

export interface AuditedRequest {
  readonly info: RequestInfo;
  readonly raw: HttpRequest;
  readonly response: HttpResponse;
  readonly longRunning: boolean;
}

/** Collects the details of one request for its audit events. */
export interface AuditEntry {
  annotate(key: string, value: string): void;
  setImpersonatedUser(user: UserInfo): void;
  /** Delays the last event until the result is disposed, so that it has the outcome even if the client disconnects first. */
  hold(): Disposable;
  /** Completes `objectRef` from the request's object. */
  setObjectMeta(metadata: ObjectMeta): void;
  /** `object` is called only if the audit level includes the request. */
  setRequestObject(object: () => unknown): void;
}

/**
 * Passes the API object of a response to the request's audit entry. `object` is called only if the audit level includes the
 * response; it returns undefined if the object is too large to log. Proxied bodies are never logged.
 */
export function auditResponse(response: HttpResponse, object: Status | (() => unknown)): void {
  response.emit(responseObjectEvent, object);
}

/** The fields of an event that become known while the request is served. */
interface Details {
  impersonatedUser?: object;
  objectRef?: object;
  requestObject?: unknown;
  responseObject?: unknown;
  annotations?: Record<string, string>;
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
    const { level, omitManagedFields } = decision;
    const details: Details = {};
    let status: Status | undefined;
    const write = this.#writer(request, decision, user);
    const shown = (object: unknown): unknown => (omitManagedFields ? withoutManagedFields(object) : object);
    const annotate = (key: string, value: string): void => void ((details.annotations ??= {})[key] = value);
    response.on(responseObjectEvent, (object: Parameters<typeof auditResponse>[1]) => {
      if (typeof object !== 'function') status = object;
      if (level !== 'RequestResponse') return;
      details.responseObject = shown(typeof object === 'function' ? object() : object);
      if (details.responseObject === undefined) annotate('audit.k8s.io/truncated', 'true');
    });
    const log = (stage: AuditStage): void => write(stage, { ...details, responseStatus: statusOf(response, status) });
    write('RequestReceived', {});
    if (longRunning) onceStarted(response, () => log('ResponseStarted'));
    let holds = 0;
    const hold = (): Disposable => {
      holds++;
      return { [Symbol.dispose]: () => (--holds === 0 ? log('ResponseComplete') : undefined) };
    };
    const open = hold();
    if (response.closed) open[Symbol.dispose]();
    else response.once('close', () => open[Symbol.dispose]());
    return {
      hold,
      annotate,
      setImpersonatedUser: (other) => void (details.impersonatedUser = userOf(other)),
      setObjectMeta: (metadata) => void (details.objectRef = referenceOf(info, metadata)),
      setRequestObject: (object) => {
        if (level !== 'Metadata') details.requestObject = info.verb === 'patch' ? object() : shown(object());
      },
    };
  }

  /** Logs a request that was rejected before or by authentication, as a single ResponseStarted event. */
  logRejected(request: AuditedRequest): void {
    const { info, response } = request;
    const decision = this.#policy.decide(info, unknownUser);
    if (decision.level === 'None') return;
    const write = this.#writer(request, decision, unknownUser);
    response.once(responseObjectEvent, (status: Status) =>
      write('ResponseStarted', { responseStatus: { ...statusOf(response, status), code: status.code } }),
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
    const { 'user-agent': agent = '' } = raw.headers;
    const userAgent =
      agent.length > USER_AGENT_LENGTH_MAX ? `${agent.slice(0, USER_AGENT_LENGTH_MAX)}...TRUNCATED` : agent;
    // The address is unknown once the connection has closed.
    const sourceIPs = sourcesOf(raw);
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
        sourceIPs,
        ...(userAgent === '' ? {} : { userAgent }),
        ...(info.isResourceRequest ? { objectRef: referenceOf(info, {}) } : {}),
        requestReceivedTimestamp: received,
        stageTimestamp: formatMicroTime(this.#clock.now()),
        ...more,
      });
    };
  }
}

/** The user in audit events of unauthenticated requests. */
const unknownUser: UserInfo = { name: '', groups: [] };

/** The source IPs of a request: X-Forwarded-For, X-Real-IP, and last the peer's address, which alone a client cannot forge. */
function sourcesOf({ headers, socket }: HttpRequest): string[] {
  const addressesIn = (value: unknown): string[] =>
    (typeof value === 'string' ? value : '')
      .split(',')
      .map((each) => each.trim().replace(/^::ffff:(?=.*\.)/u, ''))
      .filter((each) => isIP(each) !== 0);
  const sources = addressesIn(headers['x-forwarded-for']);
  pushAll(
    sources,
    addressesIn(headers['x-real-ip'])
      .slice(0, 1)
      .filter((each) => !sources.includes(each)),
  );
  return [...sources, ...addressesIn(socket.remoteAddress).filter((each) => each !== sources.at(-1))];
}

/** Drops the empty fields, as Go's `omitempty` does. */
function present(fields: Readonly<Record<string, unknown>>): object {
  const isEmpty = (value: unknown): boolean =>
    value === undefined || value === '' || (Array.isArray(value) && value.length === 0);
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => !isEmpty(value)));
}

function userOf({ name, uid, groups, extra }: UserInfo): object {
  return present({ username: name, uid, groups, extra });
}

function referenceOf(info: RequestInfo, { namespace, name, uid, resourceVersion }: ObjectMeta): object {
  const { group: apiGroup, version: apiVersion, resource, subresource } = info;
  return present({
    resource,
    namespace: info.namespace || namespace,
    name: info.name || name,
    uid,
    apiGroup,
    apiVersion,
    resourceVersion,
    subresource,
  });
}

function statusOf({ statusCode }: HttpResponse, body: Status | undefined): object {
  const { status, message, reason, details } = body ?? {};
  return { metadata: {}, ...present({ status, message, reason, details }), code: statusCode };
}

/** Removes managedFields from an object, the items of a list or the rows of a Table, without modifying them. */
function withoutManagedFields(value: unknown): unknown {
  if (!isJsonObject(value)) return value;
  const copy: Record<string, unknown> = { ...value };
  const { metadata, items, rows, kind } = value;
  if (isJsonObject(metadata)) copy['metadata'] = { ...metadata, managedFields: undefined };
  if (Array.isArray(items)) copy['items'] = items.map(withoutManagedFields);
  if (kind === 'Table' && Array.isArray(rows))
    copy['rows'] = rows.map((row) =>
      isJsonObject(row) ? { ...row, object: withoutManagedFields(row['object']) } : row,
    );
  return copy;
}

function onceStarted(response: { writeHead(...args: unknown[]): unknown }, onStart: () => void): void {
  const writeHead = response.writeHead.bind(response);
  let notified = false;
  response.writeHead = (...args: unknown[]) => {
    const result = writeHead(...args);
    if (!notified) onStart();
    notified = true;
    return result;
  };
}
