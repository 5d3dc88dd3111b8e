import type { Clock, Logger } from '@naru/component';
import { AnswerCache } from './answer-cache.ts';
import type { Forwarder, Protocol } from './forwarder.ts';
import { failure, readAnswer, TCP_BYTES, udpBytesMax, writeAnswer, type Answer } from './message/answer.ts';
import { readQuery, writeQuery, type Query } from './message/query.ts';
import { CLASS_IN, nameKey, rcodes, type Name, type ResourceRecord } from './message/resource-record.ts';
import type { DnsMetrics } from './metrics.ts';
import { lookUp, soaRecord, type ClusterView, type ZoneOptions } from './plan/cluster-names.ts';

/** Names that stand for names that stand for names. */
const ALIASES_MAX = 8;

interface ResolverOptions {
  readonly view: ClusterView & { readonly hasSynced: boolean; readonly changes: number };
  readonly zone: ZoneOptions;
  /** Undefined: other names are refused. */
  readonly forwarder: Forwarder | undefined;
  /** Asked in its place for names in these domains, by `nameKey`. */
  readonly stubDomains?: ReadonlyMap<string, Forwarder>;
  readonly metrics: DnsMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Answers queries: the cluster's names by itself, at once; others by other servers. */
export class Resolver {
  readonly #options: ResolverOptions;
  readonly #datagrams: AnswerCache;
  /** Counts answers, so that each begins with another record: many clients take the first. */
  #rotation = 0;

  constructor(options: ResolverOptions) {
    this.#options = options;
    this.#datagrams = new AnswerCache(options.view);
  }

  /** Calls `reply` with the answer; never for what is no query. */
  resolve(message: Buffer, protocol: Protocol, reply: (answer: Buffer) => void): void {
    const { clock, metrics, logger } = this.#options;
    const startMs = clock.monotonic();
    const send = (answer: Buffer): void => {
      metrics.response(answer.readUInt16BE(2) & 0xf, clock.monotonic() - startMs);
      reply(answer);
    };
    const cache = protocol === 'udp' ? this.#datagrams : undefined;
    const known = cache?.get(message);
    if (known !== undefined) {
      metrics.request(protocol, known.type);
      send(known.answer);
      return;
    }
    const query = readQuery(message);
    if (query === undefined) return;
    metrics.request(protocol, query.type);
    const write = (answer: Answer): Buffer =>
      writeAnswer(query, answer, {
        bytesMax: protocol === 'udp' ? udpBytesMax(query) : TCP_BYTES,
        recursionAvailable: this.#options.forwarder !== undefined || (this.#options.stubDomains?.size ?? 0) > 0,
      });
    const answer = this.#answer(query, protocol, message);
    if (!(answer instanceof Promise)) {
      const written = write(answer);
      // Several records take turns at being the first.
      if (answer.authoritative && (answer.answers?.length ?? 0) < 2) cache?.set(message, query.type, written);
      send(written);
      return;
    }
    answer.then(
      (late) => send(Buffer.isBuffer(late) ? late : write(late)),
      (error: unknown) => {
        logger.debug({ err: error, name: query.name.join('.') }, 'failed to forward a query');
        send(write(failure(rcodes.servFail)));
      },
    );
  }

  #answer(query: Query, protocol: Protocol, message: Buffer): Answer | Promise<Answer | Buffer> {
    if (query.isMalformed) return failure(rcodes.formErr);
    if (query.opcode !== 0) return failure(rcodes.notImp);
    // The answer's OPT record says which version there is.
    if ((query.edns?.version ?? 0) > 0) return { rcode: rcodes.noError, authoritative: false };
    if (query.class !== CLASS_IN) return failure(rcodes.refused);
    const { view, zone } = this.#options;
    // An empty cluster would have no names.
    if (!view.hasSynced) return failure(rcodes.servFail);
    const aliases: ResourceRecord[] = [];
    let { name } = query;
    for (;;) {
      const result = lookUp({ name, type: query.type }, view, zone);
      switch (result.kind) {
        case 'found': {
          const answers = [...aliases, ...this.#rotate(result.answers)];
          const authorities = result.answers.length === 0 ? [soaRecord(zone)] : [];
          const { additionals = [] } = result;
          return { rcode: rcodes.noError, authoritative: true, answers, authorities, additionals };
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
            return forwarder === undefined ? failure(rcodes.refused) : forwarder.forward(message, protocol);
          if (forwarder === undefined) return { rcode: rcodes.noError, authoritative: true, answers: aliases };
          return this.#resolveAliasTarget(aliases, { name, type: query.type }, forwarder);
        }
        default:
          return result satisfies never;
      }
    }
  }

  /** The longest stub domain that holds the name wins. */
  #forwarderOf(name: Name): Forwarder | undefined {
    const { stubDomains, forwarder } = this.#options;
    for (let i = 0; i < name.length; i++) {
      const found = stubDomains?.get(nameKey(name.slice(i)));
      if (found !== undefined) return found;
    }
    return forwarder;
  }

  /** What other servers know of the name that the aliases lead to. */
  async #resolveAliasTarget(
    aliases: readonly ResourceRecord[],
    question: { readonly name: Name; readonly type: number },
    forwarder: Forwarder,
  ): Promise<Answer> {
    const { rcode, answers } = readAnswer(await forwarder.forward(writeQuery(question), 'udp'));
    const isKnown = rcode === rcodes.noError || rcode === rcodes.nxDomain;
    return isKnown ? { rcode, authoritative: true, answers: [...aliases, ...answers] } : failure(rcodes.servFail);
  }

  #rotate(records: readonly ResourceRecord[]): readonly ResourceRecord[] {
    if (records.length < 2) return records;
    const at = this.#rotation++ % records.length;
    return [...records.slice(at), ...records.slice(0, at)];
  }
}
