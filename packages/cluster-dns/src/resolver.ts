import assert from 'node:assert';
import type { Clock, Logger } from '@naru/component';
import { AnswerCache } from './answer-cache.ts';
import type { Forwarder, Protocol } from './forwarder.ts';
import { failure, readAnswer, TCP_BYTES, udpBytesMax, writeAnswer, type Answer } from './message/answer.ts';
import { readQuery, writeQuery, type Query } from './message/query.ts';
import { CLASS_IN, nameKey, rcodes, type Name, type ResourceRecord } from './message/resource-record.ts';
import { fitted, isDenial, isTruncated } from './message/upstream-response.ts';
import type { DnsMetrics, QueryLabels } from './metrics.ts';
import { dependsOnCluster, lookUp, soaRecord, type ClusterView, type ZoneOptions } from './plan/cluster-names.ts';
import { DEFAULT_CACHE_TTL_SECONDS, UpstreamCache } from './upstream-cache.ts';

/** Maximum length of a CNAME chain. */
const ALIASES_MAX = 8;

type Upstream = Pick<Forwarder, 'forward'>;

interface LocalAnswer extends Answer {
  /** The number of orders in which the records rotate. Default: 1. */
  readonly orders?: number;
}

interface ResolverOptions {
  readonly view: ClusterView & { readonly hasSynced: boolean; readonly changes: number };
  readonly zone: ZoneOptions;
  /** Forwards queries for external names; if undefined, they are refused. */
  readonly forwarder: Upstream | undefined;
  /** Forwarders that replace `forwarder` for specific domains, keyed by `nameKey`. */
  readonly stubDomains?: ReadonlyMap<string, Upstream>;
  /** The longest time for which a forwarded response is cached, in seconds. */
  readonly cacheTtl?: number | undefined;
  readonly metrics: DnsMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Answers queries for cluster names synchronously from the cache, and forwards the others upstream. */
export class Resolver {
  readonly #options: ResolverOptions;
  readonly #datagrams: AnswerCache;
  readonly #forwarded: UpstreamCache;
  /** Counter that rotates the order of records, because many clients use only the first. */
  #rotation = 0;

  constructor(options: ResolverOptions) {
    this.#options = options;
    this.#datagrams = new AnswerCache(options.view);
    this.#forwarded = new UpstreamCache({
      clock: options.clock,
      ttlMax: options.cacheTtl ?? DEFAULT_CACHE_TTL_SECONDS,
    });
    options.metrics.reportCacheEntries(() => this.#forwarded.counts());
  }

  /** Calls `reply` with the response. Messages that are not queries get no reply, and a query that fails gets SERVFAIL. */
  resolve(message: Buffer, protocol: Protocol, reply: (answer: Buffer) => void): void {
    const { clock, metrics } = this.#options;
    const startMs = clock.monotonic();
    const send = (labels: QueryLabels, answer: Buffer): void => {
      metrics.answered(labels, { protocol, message, answer, ms: clock.monotonic() - startMs });
      reply(answer);
    };
    const known = protocol === 'udp' ? this.#datagrams.get(message, this.#rotation) : undefined;
    if (known === undefined) {
      this.#resolveUncached(message, protocol, send);
      return;
    }
    if (known.orders > 1) this.#rotation++;
    send(known.labels, known.answer);
  }

  #resolveUncached(message: Buffer, protocol: Protocol, send: (labels: QueryLabels, answer: Buffer) => void): void {
    const { logger } = this.#options;
    const rotation = this.#rotation;
    const query = readQuery(message);
    if (query === undefined) return;
    const zone = `${this.#stubDomainOf(query.name) ?? ''}.`;
    const labels = { zone, type: query.type, dnssecOk: query.edns?.dnssecOk === true };
    const failed = (error: unknown): Buffer => {
      logger.error({ err: error, name: query.name.join('.') }, 'failed to answer a query');
      return this.#write(query, protocol, failure(rcodes.servFail));
    };
    let written: Buffer;
    try {
      const answer = this.#answer(query, protocol);
      if (answer instanceof Promise) {
        void answer
          .then((late) => this.#write(query, protocol, late))
          .catch(failed)
          .then((late) => send(labels, late));
        return;
      }
      written = this.#write(query, protocol, answer);
      if (protocol === 'udp' && answer.authoritative)
        this.#datagrams.set(message, rotation, { labels, orders: answer.orders ?? 1, answer: written });
    } catch (error) {
      written = failed(error);
    }
    send(labels, written);
  }

  #write(query: Query, protocol: Protocol, answer: Answer | Buffer): Buffer {
    const { forwarder, stubDomains } = this.#options;
    const bytesMax = protocol === 'udp' ? udpBytesMax(query) : TCP_BYTES;
    if (Buffer.isBuffer(answer)) return fitted(answer, query, bytesMax);
    const recursionAvailable = forwarder !== undefined || (stubDomains?.size ?? 0) > 0;
    return writeAnswer(query, answer, { bytesMax, recursionAvailable });
  }

  #answer(query: Query, protocol: Protocol): LocalAnswer | Promise<Answer | Buffer> {
    if (query.isMalformed) return failure(rcodes.formErr);
    if (query.opcode !== 0) return failure(rcodes.notImp);
    // Unsupported EDNS version: `writeAnswer` reports BADVERS in the OPT record.
    if ((query.edns?.version ?? 0) > 0) return { rcode: rcodes.noError, authoritative: false };
    if (query.class !== CLASS_IN) return failure(rcodes.refused);
    const { view, zone } = this.#options;
    // Fail until the caches have synced; otherwise existing names would get NXDOMAIN.
    if (!view.hasSynced && dependsOnCluster(query.name, zone)) return failure(rcodes.servFail);
    const aliases: ResourceRecord[] = [];
    let { name } = query;
    for (;;) {
      const result = lookUp({ name, type: query.type }, view, zone);
      switch (result.kind) {
        case 'found': {
          const answers = [...aliases, ...this.#rotate(result.answers)];
          const authorities = result.answers.length === 0 ? [soaRecord(zone)] : [];
          const { additionals = [] } = result;
          const orders = Math.max(1, result.answers.length);
          return { rcode: rcodes.noError, authoritative: true, answers, authorities, additionals, orders };
        }
        case 'nxDomain':
          return { rcode: rcodes.nxDomain, authoritative: true, answers: aliases, authorities: [soaRecord(zone)] };
        case 'alias':
          if (aliases.length >= ALIASES_MAX) return failure(rcodes.servFail);
          aliases.push(result.record);
          name = result.target;
          break;
        case 'elsewhere': {
          const forwarder = this.#forwarderOf(name);
          if (aliases.length === 0)
            return forwarder === undefined ? failure(rcodes.refused) : this.#forward(query, protocol, forwarder);
          if (forwarder === undefined) return { rcode: rcodes.noError, authoritative: true, answers: aliases };
          return this.#resolveAliasTarget(aliases, { name, type: query.type }, forwarder);
        }
        default:
          return result satisfies never;
      }
    }
  }

  /** The longest stub domain that contains the name. */
  #stubDomainOf(name: Name): string | undefined {
    const { stubDomains } = this.#options;
    if (stubDomains === undefined || stubDomains.size === 0) return undefined;
    for (let i = 0; i < name.length; i++) {
      const domain = nameKey(name.slice(i));
      if (stubDomains.has(domain)) return domain;
    }
    return undefined;
  }

  #forwarderOf(name: Name): Upstream | undefined {
    const domain = this.#stubDomainOf(name);
    return domain === undefined ? this.#options.forwarder : this.#options.stubDomains?.get(domain);
  }

  async #forward(query: Query, protocol: Protocol, forwarder: Upstream): Promise<Answer | Buffer> {
    const { metrics, logger } = this.#options;
    const cached = this.#forwarded.get(query);
    metrics.cacheLookup(cached === undefined ? undefined : isDenial(cached) ? 'denial' : 'success');
    if (cached !== undefined) return cached;
    try {
      return this.#forwarded.add(query, await forwarder.forward(query, protocol));
    } catch (error) {
      logger.debug({ err: error, name: query.name.join('.') }, 'failed to forward a query');
      return failure(rcodes.servFail);
    }
  }

  /** Resolves the external target of a CNAME chain upstream, and appends its records to the chain. */
  async #resolveAliasTarget(
    aliases: readonly ResourceRecord[],
    question: { readonly name: Name; readonly type: number },
    forwarder: Upstream,
  ): Promise<Answer> {
    const query = readQuery(writeQuery(question));
    assert(query !== undefined, 'an encoded query can be decoded');
    let response = await this.#forward(query, 'udp', forwarder);
    if (Buffer.isBuffer(response) && isTruncated(response)) response = await this.#forward(query, 'tcp', forwarder);
    if (!Buffer.isBuffer(response)) return response;
    const { rcode, answers } = readAnswer(response);
    if (rcode !== rcodes.noError && rcode !== rcodes.nxDomain) return failure(rcodes.servFail);
    return { rcode, authoritative: true, answers: [...aliases, ...answers] };
  }

  #rotate(records: readonly ResourceRecord[]): readonly ResourceRecord[] {
    if (records.length < 2) return records;
    const at = this.#rotation++ % records.length;
    return [...records.slice(at), ...records.slice(0, at)];
  }
}
