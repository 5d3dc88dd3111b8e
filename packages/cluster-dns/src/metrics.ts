import { getOrInsert } from '@naru/api';
import { PlainHistogram, registerPlainHistograms, registerPlainValues, type Registry } from '@naru/component';
import type { Protocol } from './forwarder.ts';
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

/** CoreDNS's histogram buckets. */
const durationBuckets = Array.from({ length: 16 }, (_, i) => 0.00025 * 2 ** i);
const sizeBuckets = [0, 100, 200, 300, 400, 511, 1023, 2047, 4095, 8291, 16_000, 32_000, 48_000, 64_000];

/** What the metrics record of a query's content. */
export interface QueryLabels {
  /** The query's stub domain with a final dot, or else `.`. In CoreDNS, each of these is a server block. */
  readonly zone: string;
  readonly type: number;
  readonly dnssecOk: boolean;
}

export type CacheCounts = Record<'success' | 'denial', number>;

class ProtocolStats {
  readonly requestsByType = new Map<number, number>();
  readonly requestSizes = new PlainHistogram(sizeBuckets);
  readonly responseSizes = new PlainHistogram(sizeBuckets);
}

class ZoneStats {
  readonly protocols = { udp: new ProtocolStats(), tcp: new ProtocolStats() };
  readonly responsesByCode = new Map<number, number>();
  readonly durations = new PlainHistogram(durationBuckets);
  dnssecRequests = 0;
}

function increment(counts: Map<number, number>, key: number): void {
  counts.set(key, (counts.get(key) ?? 0) + 1);
}

/** The DNS server's metrics; names are CoreDNS's. */
export class DnsMetrics {
  readonly #registry: Registry;
  readonly #zones = new Map<string, ZoneStats>();
  readonly #cacheHits: CacheCounts = { success: 0, denial: 0 };
  #cacheMisses = 0;
  #dropped = 0;

  constructor(registry: Registry) {
    this.#registry = registry;
    const counter = (name: string, help: string, series: Parameters<typeof registerPlainValues>[2]): void =>
      registerPlainValues(registry, { name, help, type: 'counter' }, series);
    const histogram = (name: string, help: string, series: Parameters<typeof registerPlainHistograms>[2]): void =>
      registerPlainHistograms(registry, { name, help }, series);
    const zones = () => [...this.#zones];
    const byProtocol = () =>
      zones().flatMap(([zone, { protocols }]) =>
        Object.entries(protocols).map(([proto, stats]) => [{ zone, proto }, stats] as const),
      );
    counter('coredns_dns_requests_total', 'Number of DNS queries, by protocol and record type.', () =>
      byProtocol().flatMap(([labels, { requestsByType }]) =>
        [...requestsByType].map(
          ([type, count]) => [{ ...labels, type: typeNames.get(type) ?? 'other' }, count] as const,
        ),
      ),
    );
    counter('coredns_dns_do_requests_total', 'Number of DNS queries with the DNSSEC OK bit.', () =>
      zones().map(([zone, { dnssecRequests }]) => [{ zone }, dnssecRequests]),
    );
    counter('coredns_dns_responses_total', 'Number of DNS responses, by response code.', () =>
      zones().flatMap(([zone, { responsesByCode }]) =>
        [...responsesByCode].map(([code, count]) => [{ zone, rcode: rcodeNames[code] ?? code }, count] as const),
      ),
    );
    histogram('coredns_dns_request_duration_seconds', 'Duration of DNS queries, in seconds.', () =>
      zones().map(([zone, { durations }]) => [{ zone }, durations]),
    );
    histogram('coredns_dns_request_size_bytes', 'Size of DNS queries.', () =>
      byProtocol().map(([labels, { requestSizes }]) => [labels, requestSizes]),
    );
    histogram('coredns_dns_response_size_bytes', 'Size of DNS responses.', () =>
      byProtocol().map(([labels, { responseSizes }]) => [labels, responseSizes]),
    );
    counter(
      'coredns_acl_dropped_requests_total',
      'Number of datagrams and connections from clients that are not allowed.',
      () => [[{}, this.#dropped]],
    );
    const hits = this.#cacheHits;
    counter('coredns_cache_requests_total', 'Number of lookups in the cache of forwarded responses.', () => [
      [{}, hits.success + hits.denial + this.#cacheMisses],
    ]);
    counter('coredns_cache_hits_total', 'Number of hits in the cache of forwarded responses.', () => byType(hits));
    counter('coredns_cache_misses_total', 'Number of misses in the cache of forwarded responses.', () => [
      [{}, this.#cacheMisses],
    ]);
  }

  reportCacheEntries(counts: () => CacheCounts): void {
    const help = 'Number of entries in the cache of forwarded responses.';
    registerPlainValues(this.#registry, { name: 'coredns_cache_entries', type: 'gauge', help }, () => byType(counts()));
  }

  dropped(): void {
    this.#dropped++;
  }

  cacheLookup(hit: keyof CacheCounts | undefined): void {
    if (hit === undefined) this.#cacheMisses++;
    else this.#cacheHits[hit]++;
  }

  answered(
    { zone, type, dnssecOk }: QueryLabels,
    exchange: { readonly protocol: Protocol; readonly message: Buffer; readonly answer: Buffer; readonly ms: number },
  ): void {
    const { protocol, message, answer, ms } = exchange;
    const stats = getOrInsert(this.#zones, zone, () => new ZoneStats());
    const { requestsByType, requestSizes, responseSizes } = stats.protocols[protocol];
    increment(requestsByType, typeNames.has(type) ? type : OTHER_TYPE);
    increment(stats.responsesByCode, answer.readUInt16BE(2) & 0xf);
    if (dnssecOk) stats.dnssecRequests++;
    requestSizes.observe(message.length);
    responseSizes.observe(answer.length);
    stats.durations.observe(ms / 1000);
  }
}

const byType = (counts: CacheCounts) => Object.entries(counts).map(([type, count]) => [{ type }, count] as const);
