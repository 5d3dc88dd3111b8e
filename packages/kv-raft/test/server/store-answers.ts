// Collects a store's answers to fixed requests, in a form that is the same on every run.
import { join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import type { KeyValue, WatchCreateRequest } from '@naru/etcd';
import { EtcdClient } from '@naru/etcd-client';
import { StoreCluster } from '@naru/testkit';
import { authCorpus } from './auth-corpus.ts';
import { corpus } from './gateway-corpus.ts';

/** etcd's answers. `long/record-etcd.test.ts` writes this file. */
export const RECORDING = join(import.meta.dirname, 'etcd-answers.json');

/** Requests are only labels here: the corpora have them in full. */
const LABEL_CHARACTERS_MAX = 120;
/** The revision up to which the gateway corpus compacts. */
const COMPACTED = 12;

interface Exchange {
  readonly request: string;
  readonly answer: string;
}

export interface StoreAnswers {
  readonly gateway: readonly Exchange[];
  readonly watches: readonly Exchange[];
  readonly auth: readonly Exchange[];
  /** The type of each metric, by name. */
  readonly metrics: Readonly<Record<string, string>>;
}

/** The status, the content type unless it is JSON, and the body without IDs, terms and tokens. */
function describe({ status, headers }: Response, body: string): string {
  const type = headers.get('content-type');
  const masked = body
    .replaceAll(/\{"cluster_id":"\d+","member_id":"\d+","revision":"(\d+)","raft_term":"\d+"\}/gu, 'HEADER($1)')
    .replaceAll(/"(cluster_id|member_id|raft_term|token)":"[^"]+"/gu, '"$1":MASKED');
  return `${status} ${type === 'application/json' ? '' : `(${type}) `}${masked}`;
}

async function gatewayAnswers(url: string): Promise<Exchange[]> {
  const exchanges: Exchange[] = [];
  for (const { path, body } of corpus) {
    const response = await fetch(url + path, { method: 'POST', body });
    const request = `${path} ${body}`.slice(0, LABEL_CHARACTERS_MAX);
    exchanges.push({ request, answer: describe(response, await response.text()) });
  }
  return exchanges;
}

async function authAnswers(url: string): Promise<Exchange[]> {
  const tokens = new Map<string, string>();
  const exchanges: Exchange[] = [];
  for (const { path, body, as } of authCorpus) {
    const headers = as === undefined ? {} : { authorization: tokens.get(as) ?? as };
    const response = await fetch(url + path, { method: 'POST', body: JSON.stringify(body), headers });
    const text = await response.text();
    const token = /"token":"([^"]+)"/u.exec(text)?.[1];
    const { name } = body as { readonly name?: string };
    if (token !== undefined && name !== undefined) tokens.set(name, token);
    const request = `${as ?? 'anonymous'}: ${path} ${JSON.stringify(body)}`.slice(0, LABEL_CHARACTERS_MAX);
    exchanges.push({ request, answer: describe(response, text) });
  }
  return exchanges;
}

function stringify(value: unknown): string {
  return JSON.stringify(value, function (this: Record<string, unknown>, key, each: unknown) {
    const original = this[key];
    if (Buffer.isBuffer(original)) return original.toString('base64');
    return typeof each === 'bigint' ? `${each}` : each;
  });
}

/** `KEY:VALUE@CREATE/MOD/VERSION/LEASE`, with the key and the value in base64. */
function describeKv({ key, value, createRevision, modRevision, version, lease }: KeyValue): string {
  return `${key.toString('base64')}:${value.toString('base64')}@${createRevision}/${modRevision}/${version}/${lease}`;
}

const all = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
const startRevision = COMPACTED + 1;
const historyWatches: readonly WatchCreateRequest[] = [
  { ...all, startRevision: COMPACTED },
  { ...all, startRevision, prevKv: true },
  { ...all, startRevision, filters: ['NOPUT'] },
  { ...all, startRevision, filters: ['NODELETE'], prevKv: true },
  { key: Buffer.from('a'), startRevision, prevKv: true },
  { key: Buffer.from('leased/'), rangeEnd: Buffer.from('leased0'), startRevision, prevKv: true },
];
const refusedWatches: readonly WatchCreateRequest[] = [
  { key: Buffer.from('a'), startRevision: 3 },
  { key: Buffer.from('b'), rangeEnd: Buffer.from('a') },
];

/** One exchange for each watched revision that the gateway corpus has written, and for each response of a refused watch. */
async function watchAnswers(url: string): Promise<Exchange[]> {
  await using client = new EtcdClient({ endpoints: [url] });
  const { revision } = (await client.status()).header;
  const exchanges: Exchange[] = [];
  for (const request of historyWatches)
    for await (const { events, header } of client.watch(request)) {
      for (const ofRevision of Map.groupBy(events, ({ kv }) => kv.modRevision).values()) {
        const described = ofRevision.map(
          ({ type, kv, prevKv }) =>
            `${type} ${describeKv(kv)}${prevKv === undefined ? '' : ` was ${describeKv(prevKv)}`}`,
        );
        exchanges.push({ request: stringify(request), answer: described.join(', ') });
      }
      if (events.length > 0 && header.revision >= revision) break;
    }
  for (const request of refusedWatches)
    for await (const response of client.watch(request)) {
      exchanges.push({ request: stringify(request), answer: stringify({ ...response, header: undefined }) });
      if (response.canceled) break;
    }
  return exchanges;
}

/** etcd's metrics of its Go process, its B+tree, its v2 API and proxy, and those that kv-raft has no count of. */
const lacking =
  /^(go_|process_|promhttp_|os_|grpc_|etcd_grpc_proxy_|etcd_debugging_store_|etcd_debugging_disk_|etcd_debugging_snap_|etcd_snap_|etcd_disk_(backend|defrag)_|etcd_network_(?!client_)|etcd_disk_wal_write_bytes_total|etcd_debugging_lease_ttl_total|etcd_debugging_mvcc_(db_compaction|index_compaction)_|etcd_debugging_mvcc_(events|pending_events)_total|etcd_debugging_mvcc_total_put_size_in_bytes|etcd_mvcc_(hash|hash_rev)_duration_seconds|etcd_mvcc_db_open_read_transactions|etcd_server_(client_requests_total|go_version|heartbeat_send_failures_total|learner_promote_successes|slow_apply_total|slow_read_indexes_total|snapshot_apply_in_progress_total))/u;
/** Metrics that the recording lacks, because they need etcd 3.5 or a peer. */
const unrecorded: StoreAnswers['metrics'] = {
  etcd_server_healthcheck: 'gauge',
  etcd_server_healthchecks_total: 'counter',
  etcd_network_peer_sent_bytes_total: 'counter',
  etcd_network_peer_received_bytes_total: 'counter',
  etcd_network_peer_sent_failures_total: 'counter',
  etcd_network_peer_round_trip_time_seconds: 'histogram',
};

async function metricTypes(url: string): Promise<StoreAnswers['metrics']> {
  const text = await (await fetch(`${url}/metrics`)).text();
  const types = Array.from(
    text.matchAll(/^# TYPE (\S+) (\S+)$/gmu),
    ([, name = '', type = '']) => [name, type] as const,
  );
  return Object.fromEntries(types.filter(([name]) => name.startsWith('etcd_') || !lacking.test(name)));
}

/** @param start starts an empty store */
export async function collectAnswers(kind: 'kv-raft' | 'etcd'): Promise<StoreAnswers> {
  const options = { kind, size: 1, flags: ['--bcrypt-cost=4'] };
  await using store = await StoreCluster.start(options);
  await using authStore = await StoreCluster.start(options);
  const [[url = ''], [authUrl = '']] = [store.urls, authStore.urls];
  return {
    gateway: await gatewayAnswers(url),
    watches: await watchAnswers(url),
    auth: await authAnswers(authUrl),
    metrics: await metricTypes(url),
  };
}

/** Asserts that kv-raft gives the answers that etcd gave. */
export async function compareWithEtcd(t: Test, etcd: StoreAnswers): Promise<void> {
  const ours = await collectAnswers('kv-raft');
  for (const [part, title] of [
    ['gateway', 'gateway responses equal those of etcd byte for byte'],
    ['watches', 'watches deliver the same events and refusals as on etcd'],
    ['auth', 'requests about users, roles and permissions get the same responses as on etcd'],
  ] as const)
    await t.test(title, async (t) => {
      t.equal(ours[part].length, etcd[part].length, 'the recording has every request');
      for (const [i, expected] of etcd[part].entries()) t.strictSame(ours[part][i], expected, expected.request);
    });
  await t.test('metrics have the same names and types as on etcd', async (t) => {
    for (const [name, type] of Object.entries(ours.metrics))
      if (name.startsWith('etcd_')) t.equal(type, etcd.metrics[name] ?? unrecorded[name], name);
    const missing = Object.keys(etcd.metrics).filter((name) => !(name in ours.metrics) && !lacking.test(name));
    t.same(missing, [], 'no other metric is missing');
  });
}
