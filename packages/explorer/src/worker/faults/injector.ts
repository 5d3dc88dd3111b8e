/** Records an operator's traffic, and applies faults to it. Each fault is something that a real cluster can do to a client. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { BoundedMap, newExpired, newInternalError, newStatusError, type Resource } from '@naru/api';
import type { Client } from '@naru/client';
import { decodeBody, watchFormatOf, type RequestTarget, type WatchFormat } from '@naru/embedded';
import type { Fault } from '@naru/testing-core';
import type { Discovery } from '@naru/testing-core/worker';
import { answerOf, effectOf, isConditional, nameOf, revisionOf } from './bodies.ts';
import { isIncidental, isRead, isWrite, matches, TOUCH_LABEL, type Call, type Source } from './fault.ts';
import type { Exchange, Proxy } from './proxy.ts';

/** The number of calls that are kept. An operator that loops would otherwise fill the memory. */
const CALLS_MAX = 100_000;
const BODIES_MAX = 1000;

const streamingSubresources: ReadonlySet<string> = new Set(['proxy', 'exec', 'attach', 'portforward', 'log']);

export interface Administrator {
  readonly client: Client;
  readonly discovery: Discovery;
}

const scopeOf = ({ namespace, query }: RequestTarget): string =>
  JSON.stringify([namespace, query.get('labelSelector'), query.get('fieldSelector')]);

function acceptsStale({ verb, query }: RequestTarget): boolean {
  const version = query.get('resourceVersion') ?? '';
  if (verb === 'watch') return query.get('sendInitialEvents') === 'true' && version === '';
  return verb === 'list' && version === '0';
}

/** The same for all watches of one process on one kind. */
export const watchKeyOf = ({ deployment = '', kind }: Call): string => `${deployment} ${kind}`;

const expiry = (format: WatchFormat): Buffer =>
  format.write('ERROR', { ...newExpired('too old resource version').status });

/** A fault from its injection on. */
export class ArmedFault {
  readonly fault: Fault;
  /** The call that has matched. */
  trigger: Call | undefined;
  /** Whether the operator has been affected. A `stale-list` is triggered long before that. */
  hasHappened = false;
  isReleased = false;
  /** The number of calls that have matched. */
  matched = 0;
  /** The kinds whose watches wait for the release. */
  readonly heldKinds = new Set<string>();
  /** For `stale-list`: the state to list, and whether the operator has been restarted since. */
  stale: { readonly revision: number; isDue: boolean } | undefined;
  /** For `stale-list`: the kinds and scopes whose streaming list has failed. */
  readonly failedStreams = new Set<string>();
  readonly #release = Promise.withResolvers<void>();

  constructor(fault: Fault) {
    this.fault = fault;
  }

  get released(): Promise<void> {
    return this.#release.promise;
  }

  /** Whether the operator is waiting for the release. */
  get isHolding(): boolean {
    return this.heldKinds.size > 0 || this.isPausing;
  }

  get isServingStale(): boolean {
    return this.stale?.isDue === true && !this.isReleased;
  }

  get isPausing(): boolean {
    return this.fault.type === 'pause' && this.trigger !== undefined && !this.isReleased;
  }

  /** The Deployment that suffers it. Undefined if the operator has only one, or if a `stale-list` is for all. */
  get deployment(): string | undefined {
    return this.fault.deployment ?? this.trigger?.deployment;
  }

  affects({ deployment }: Source): boolean {
    return (this.deployment ?? deployment) === deployment;
  }

  /** Counts the call. @returns whether it triggers the fault */
  count(call: Call): boolean {
    if (this.isReleased || this.stale !== undefined || !matches(this.fault, call)) return false;
    if (++this.matched !== (this.fault.occurrence ?? 1)) return false;
    this.trigger = call;
    return true;
  }

  release(): void {
    this.isReleased = true;
    this.heldKinds.clear();
    this.#release.resolve();
  }
}

export class Injector {
  /** The step that new calls are recorded under. */
  step = 0;
  readonly calls: Call[] = [];
  readonly faults: ArmedFault[] = [];
  /** The open watches. */
  readonly watches = new Set<Call>();
  /** The number of requests in flight, other than watches. */
  inFlight = 0;
  /** When a request last began or ended or an event arrived, by `performance.now()`. */
  activeMs = 0;
  /** By Deployment and kind, the revision before which watches get 410, as after a compaction. */
  readonly #compacted = new Map<string, number>();
  /** By step and path, the body of the last successful write. */
  readonly #lastBodies = new BoundedMap<string, Buffer>(BODIES_MAX);
  readonly #admin: Administrator;
  readonly #store: Pick<Proxy, 'revision'>;
  readonly #onFault: (armed: ArmedFault) => void;

  /** @param onFault called when a fault happens; for `restart`, it must cut the operator off */
  constructor(admin: Administrator, store: Pick<Proxy, 'revision'>, onFault: (armed: ArmedFault) => void) {
    this.#admin = admin;
    this.#store = store;
    this.#onFault = onFault;
  }

  arm(fault: Fault): ArmedFault {
    const armed = new ArmedFault(fault);
    if (fault.type === 'stale-list' && [fault.target, fault.verb, fault.occurrence].every((each) => each === undefined))
      this.#markRevision(armed);
    this.faults.push(armed);
    return armed;
  }

  async handle(exchange: Exchange, source: Source): Promise<void> {
    const { target } = exchange;
    const resource = target.isResourceRequest ? await this.#admin.discovery.byRequest(target) : undefined;
    await this.#whilePaused(source, exchange.signal);
    const body = decodeBody(exchange.body);
    const wasSilent = this.calls.at(-1)?.step === this.step && this.inFlight === 0;
    const call: Call = {
      ...source,
      step: this.step,
      verb: target.verb,
      kind: resource?.kind ?? target.path,
      namespace: resource?.namespaced === true ? target.namespace : undefined,
      name: target.name === '' ? nameOf(body) : target.name,
      subresource: target.subresource,
      scope: scopeOf(target),
      isConditional: target.verb !== 'create' && isConditional(body),
      acceptsStale: acceptsStale(target),
      pauseMs: wasSilent ? performance.now() - this.activeMs : 0,
    };
    const armed = this.#record(call);
    if (call.verb === 'watch') return await this.#watch(exchange, call);
    this.inFlight++;
    try {
      const { type, code = 500 } = armed?.fault ?? {};
      if (armed !== undefined && (type === 'fail-read' || (type === 'refuse' && code !== 409)))
        await this.#refuse(exchange, call, armed, code);
      else if (resource !== undefined && isWrite(call)) await this.#write(exchange, call, armed, resource);
      else await this.#read(exchange, call);
    } finally {
      this.inFlight--;
      this.#touch(call);
    }
  }

  /** @returns the fault that the call triggers. It triggers at most one; the others wait for the next. */
  #record(call: Call): ArmedFault | undefined {
    this.#touch(call);
    if (this.calls.push(call) > CALLS_MAX) this.calls.splice(0, CALLS_MAX / 2);
    return this.faults.find((each) => each.count(call));
  }

  #faultsOf(source: Source): readonly ArmedFault[] {
    return this.faults.filter((each) => each.affects(source));
  }

  #touch({ kind }: Call): void {
    if (!isIncidental(kind)) this.activeMs = performance.now();
  }

  #happen(armed: ArmedFault): void {
    armed.hasHappened = true;
    this.#onFault(armed);
  }

  async #relay(exchange: Exchange, call: Call, response: IncomingMessage): Promise<void> {
    call.outcome = String(response.statusCode);
    await exchange.respond(response.statusCode ?? 502, response.headers, response);
  }

  async #whilePaused(source: Source, signal: AbortSignal): Promise<void> {
    const armed = this.#faultsOf(source).find(({ isPausing }) => isPausing);
    if (armed === undefined) return;
    if (!signal.aborted) await Promise.race([armed.released, once(signal, 'abort')]);
    signal.throwIfAborted();
  }

  async #refuse(exchange: Exchange, call: Call, armed: ArmedFault | undefined, code: number): Promise<void> {
    const error =
      code === 429
        ? newStatusError('TooManyRequests', 'Too many requests, please try again later.', { retryAfterSeconds: 1 })
        : newInternalError('injected fault');
    const headers = { 'content-type': 'application/json', ...(code === 429 && { 'retry-after': '1' }) };
    call.outcome = String(code);
    call.isFailedByFault = true;
    if (armed !== undefined) this.#happen(armed);
    await exchange.respond(code, headers, [Buffer.from(JSON.stringify(error.status))]);
  }

  async #write(exchange: Exchange, call: Call, armed: ArmedFault | undefined, resource: Resource): Promise<void> {
    const type = armed?.fault.type;
    if (armed !== undefined && type === 'stale-list') this.#markRevision(armed);
    if (armed !== undefined && type === 'refuse' && (await this.#changeObject(resource, exchange.target)))
      this.#happen(armed);
    const before = this.#store.revision;
    const response = await exchange.forward();
    // The response to `proxy` or `exec` may be a stream.
    if (streamingSubresources.has(call.subresource) && armed === undefined)
      return await this.#relay(exchange, call, response);
    const { statusCode: code = 502, headers } = response;
    const body = await buffer(response);
    const result = decodeBody(body);
    call.outcome = String(code);
    if (type === 'lose-response' || (type === 'refuse' && code === 409)) call.isFailedByFault = true;
    call.revision = revisionOf(result);
    const effect = this.#store.revision > before ? effectOf(call, code, result, before) : undefined;
    // A new revision may come from another client's write in the meantime.
    const key = `${call.step} ${exchange.target.path}`;
    const isRepeated = this.#lastBodies.get(key)?.equals(exchange.body) === true;
    call.effect = effect === 'update' && isRepeated ? undefined : effect;
    if (code < 300) this.#lastBodies.set(key, exchange.body);
    if (armed !== undefined && type !== 'stale-list' && type !== 'refuse') {
      const remarks = { restart: 'and the operator is stopped', pause: 'and the operator is paused' };
      call.outcome += `, ${type === 'restart' || type === 'pause' ? remarks[type] : 'response lost'}`;
      this.#happen(armed);
      if (type !== 'pause') return exchange.drop();
    }
    await this.#whilePaused(call, exchange.signal);
    return await exchange.respond(code, headers, [body]);
  }

  /**
   * A real conflict comes with a change, whose event makes most operators try again. So the object gets a label and loses it,
   * which leaves its generation alone, and the API server itself answers 409.
   */
  async #changeObject(resource: Resource, { name, namespace }: RequestTarget): Promise<boolean> {
    const options = { namespace: resource.namespaced ? namespace : undefined };
    const setLabel = async (value: string | null): Promise<unknown> =>
      await this.#admin.client.patch(
        resource,
        name,
        'merge',
        { metadata: { labels: { [TOUCH_LABEL]: value } } },
        options,
      );
    try {
      await setLabel('true');
      await setLabel(null);
      return true;
    } catch {
      // The object is gone, or a webhook has refused the change.
      return false;
    }
  }

  #markRevision(armed: ArmedFault): void {
    armed.stale = { revision: this.#store.revision, isDue: false };
  }

  async #read(exchange: Exchange, call: Call): Promise<void> {
    const response = await this.#forward(exchange, call);
    if (!isRead(call) || streamingSubresources.has(call.subresource))
      return await this.#relay(exchange, call, response);
    const body = await buffer(response);
    call.outcome = String(response.statusCode);
    call.answer = answerOf(call, decodeBody(body));
    await exchange.respond(response.statusCode ?? 502, response.headers, [body]);
  }

  /** Forwards a request. A list that accepts any state gets an old one, as from an API server whose cache lags. */
  async #forward(exchange: Exchange, call: Call): Promise<IncomingMessage> {
    const armed = this.#faultsOf(call).find(({ isServingStale }) => isServingStale);
    if (armed?.stale === undefined || !call.acceptsStale) return await exchange.forward();
    const query = new URLSearchParams(exchange.target.query);
    query.set('resourceVersion', String(armed.stale.revision));
    query.set('resourceVersionMatch', 'Exact');
    query.delete('limit');
    const response = await exchange.forward(query);
    if (response.statusCode !== 200) {
      // The revision has been compacted.
      response.resume();
      return await exchange.forward();
    }
    call.isStale = true;
    if (!armed.isReleased) armed.heldKinds.add(call.kind);
    this.#happen(armed);
    return response;
  }

  /**
   * A streaming list is a consistent read, so it is never stale. But it fails on an API server that is cut off from etcd, and
   * client-go then lists that server's cache. A client that has no such fallback succeeds at its second attempt.
   */
  #failsStream(call: Call): boolean {
    const armed = this.#faultsOf(call).find(({ isServingStale }) => isServingStale);
    const key = `${call.kind} ${call.scope}`;
    if (armed === undefined || !call.acceptsStale || armed.failedStreams.has(key)) return false;
    armed.failedStreams.add(key);
    return true;
  }

  async #watch(exchange: Exchange, call: Call): Promise<void> {
    if (this.#failsStream(call)) return await this.#refuse(exchange, call, undefined, 500);
    const response = await exchange.forward();
    if (response.statusCode !== 200) return await this.#relay(exchange, call, response);
    const from = Number(exchange.target.query.get('resourceVersion'));
    if (from > 0 && from < (this.#compacted.get(watchKeyOf(call)) ?? 0)) {
      call.outcome = '410';
      return await exchange.respond(200, response.headers, [expiry(watchFormatOf(response.headers['content-type']))]);
    }
    this.watches.add(call);
    try {
      await exchange.respond(200, response.headers, this.#events(response, call, exchange.signal));
    } finally {
      this.watches.delete(call);
    }
  }

  /** The watch events that the operator receives. */
  async *#events(response: IncomingMessage, watch: Call, signal: AbortSignal): AsyncGenerator<Buffer> {
    const format = watchFormatOf(response.headers['content-type']);
    const closed = new Promise((resolve) => signal.addEventListener('abort', resolve));
    const events = this.#readEvents(response, format, watch);
    for await (const { call, frame } of events) {
      await this.#whilePaused(watch, signal);
      const holder = this.#faultsOf(watch).find(({ heldKinds }) => heldKinds.has(watch.kind));
      const isMissed = holder?.fault.type === 'expire-watch';
      if (holder !== undefined) {
        call.outcome = isMissed ? 'missed' : 'delayed, with those after it';
        // It ends with an error when the response is destroyed.
        if (isMissed) Array.fromAsync(events, (each) => (each.call.outcome = 'missed')).catch(() => undefined);
        await Promise.race([holder.released, closed]);
        this.#touch(call);
      }
      if (isMissed) {
        response.destroy();
        this.#compacted.set(watchKeyOf(watch), call.revision ?? 0);
        yield expiry(format);
        return;
      }
      yield frame;
    }
  }

  /** Splits a watch into its events, and records them. */
  async *#readEvents(
    response: IncomingMessage,
    format: WatchFormat,
    { kind, deployment, restarts }: Call,
  ): AsyncGenerator<{ readonly call: Call; readonly frame: Buffer }> {
    let bytes = Buffer.alloc(0);
    for await (const chunk of response) {
      bytes = Buffer.concat([bytes, chunk as Buffer]);
      for (let event = format.read(bytes); event !== undefined; event = format.read(bytes)) {
        const { type: verb, object, length } = event;
        const name = nameOf(object);
        const call: Call = {
          deployment,
          restarts,
          step: this.step,
          verb,
          kind,
          name,
          subresource: '',
          isConditional: false,
          acceptsStale: false,
          revision: revisionOf(object),
        };
        const armed = verb === 'BOOKMARK' ? undefined : this.#record(call);
        if (armed !== undefined) {
          armed.heldKinds.add(kind);
          this.#happen(armed);
        }
        yield { call, frame: bytes.subarray(0, length) };
        bytes = bytes.subarray(length);
      }
    }
  }
}
