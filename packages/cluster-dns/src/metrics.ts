import { Counter, Histogram, type Registry } from 'prom-client';
import { rcodes, recordTypes } from './message/resource-record.ts';

const typeNames = new Map<number, string>(Object.entries(recordTypes).map(([name, type]) => [type, name]));
/** No record has this type. */
const OTHER_TYPE = 0;
const rcodeNames: Readonly<Record<number, string>> = {
  [rcodes.noError]: 'NOERROR',
  [rcodes.formErr]: 'FORMERR',
  [rcodes.servFail]: 'SERVFAIL',
  [rcodes.nxDomain]: 'NXDOMAIN',
  [rcodes.notImp]: 'NOTIMP',
  [rcodes.refused]: 'REFUSED',
};

/** Counts by numeric code between two scrapes, because a Counter would hash its labels for each query. */
class Tally {
  readonly #counts = new Map<number, number>();

  add(code: number): void {
    this.#counts.set(code, (this.#counts.get(code) ?? 0) + 1);
  }

  drain(): readonly (readonly [code: number, count: number])[] {
    const counts = [...this.#counts];
    this.#counts.clear();
    return counts;
  }
}

/** The DNS server's metrics; names are CoreDNS's. */
export class DnsMetrics {
  readonly #requests = { udp: new Tally(), tcp: new Tally() };
  readonly #responses = new Tally();
  readonly #duration: Histogram;
  readonly #cacheRequests: Counter;
  readonly #cacheHits: Counter;

  constructor(registry: Registry) {
    const registers = [registry];
    const [requests, responses] = [this.#requests, this.#responses];
    registry.registerMetric(
      new Counter({
        name: 'coredns_dns_requests_total',
        help: 'Number of DNS queries, by protocol and record type.',
        labelNames: ['proto', 'type'],
        registers: [],
        collect(): void {
          for (const [proto, tally] of Object.entries(requests))
            for (const [type, count] of tally.drain()) this.inc({ proto, type: typeNames.get(type) ?? 'other' }, count);
        },
      }),
    );
    registry.registerMetric(
      new Counter({
        name: 'coredns_dns_responses_total',
        help: 'Number of DNS responses, by response code.',
        labelNames: ['rcode'],
        registers: [],
        collect(): void {
          for (const [rcode, count] of responses.drain())
            this.inc({ rcode: rcodeNames[rcode] ?? String(rcode) }, count);
        },
      }),
    );
    this.#duration = new Histogram({
      name: 'coredns_dns_request_duration_seconds',
      help: 'Duration of DNS queries, in seconds.',
      buckets: Array.from({ length: 16 }, (_, i) => 0.00025 * 2 ** i),
      registers,
    });
    this.#cacheRequests = new Counter({
      name: 'coredns_cache_requests_total',
      help: 'Number of lookups in the cache of forwarded responses.',
      registers,
    });
    this.#cacheHits = new Counter({
      name: 'coredns_cache_hits_total',
      help: 'Number of hits in the cache of forwarded responses, by type of response.',
      labelNames: ['type'],
      registers,
    });
  }

  cacheLookup(hit: 'success' | 'denial' | undefined): void {
    this.#cacheRequests.inc();
    if (hit !== undefined) this.#cacheHits.inc({ type: hit });
  }

  request(proto: 'udp' | 'tcp', type: number): void {
    this.#requests[proto].add(typeNames.has(type) ? type : OTHER_TYPE);
  }

  response(rcode: number, ms: number): void {
    this.#responses.add(rcode);
    this.#duration.observe(ms / 1000);
  }
}
