/** HAProxy's configuration, and the commands that change its endpoints. Pure. test/golden/haproxy has an example, and decision 0010 the design. */
import { droppedHeaders } from '../proxy/headers.ts';
import * as limits from '../proxy/limits.ts';
import { SERVER_NAME } from '../proxy/proxy-error.ts';
import {
  COMMAND_SOCKET,
  HOLD_SOCKET,
  LISTENER_HEADER,
  RELAY_SOCKET,
  WRITE_HEADER,
  WRITE_SOCKET,
  type Dialect,
  type Settings,
} from './dialect.ts';
import {
  AMBIGUOUS_PATH,
  FOREVER_MS,
  HTTP_UPGRADE,
  upstreamsOf,
  wildcardPattern,
  type NativeHost,
  type NativeSite,
  type Upstream,
} from './plan.ts';
import { lines, section } from './syntax.ts';

/** A line of a certificate list has at most 64 KiB. */
const EXCLUDED_NAMES_MAX = 250;
/** Each purge closes half of the unused connections. HAProxy ignores a pod's Keep-Alive header, whose timeout may be one second. */
const PURGE_DELAY_MS = 100;

/** A body of this size fits into HAProxy's buffer, and is sent in one piece. */
const BUFFERED_BYTES_MAX = 32 * 1024;

const kept = new Set(['host', 'content-length', 'connection', 'te', 'upgrade', 'expect', 'transfer-encoding']);
const droppedName = [...droppedHeaders.difference(kept), 'x-forwarded-[^:]*'].join('|').replaceAll('-', '[-_]');

/** The name and the settings of each server. */
const serversOf = ({ servers, protocol }: Upstream): (readonly [string, string])[] =>
  servers.map(({ address, source }) => [
    address.replaceAll(/[[\]]/gu, ''),
    [
      address,
      `pool-max-conn ${limits.IDLE_CONNECTIONS_MAX} pool-purge-delay ${PURGE_DELAY_MS}ms`,
      // A retry avoids only the last server. So a failed connection marks its server as down, until a check can connect.
      'observe layer4 error-limit 1 on-error mark-down',
      'check inter 1d fastinter 1s downinter 1s rise 1 fall 1',
      ...(protocol === 'h2c' ? ['proto h2'] : []),
      ...(source === undefined ? [] : [`source ${source}:0`]),
    ].join(' '),
  ]);

/** A host with one backend for all paths maps to that backend, and any other to the prefix of its keys in paths.map. */
const targetOf = ({ name, paths }: NativeHost, site: number): string =>
  paths.length > 1 ? `/${site}/${name}` : (paths[0]?.upstream?.name ?? 'none');

/** Each rule costs about a hundredth of the throughput, so a site has only those that its hosts need. */
function frontend(
  { addresses, hosts, isEncrypted, publicPort }: NativeSite,
  i: number,
  { accessLog, hidesAborts, trustedProxies }: Settings,
): string {
  const alpn = hidesAborts ? 'http/1.1,h2' : 'h2,http/1.1';
  const tls = isEncrypted ? ` ssl crt-list ${i}-certificates.list alpn ${alpn}` : '';
  const client = '%[var(sess.client)]';
  const scheme = isEncrypted ? 'https' : 'http';
  const headers = {
    'x-forwarded-for': client,
    'x-real-ip': client,
    [LISTENER_HEADER]: '%fi:%fp',
    'x-forwarded-host': '%[req.fhdr(host)]',
    'x-forwarded-proto': scheme,
    'x-forwarded-scheme': scheme,
    'x-scheme': scheme,
    'x-forwarded-port':
      publicPort ?? (new Set(addresses.map(({ port }) => port)).size === 1 ? addresses[0]?.port : '%fp'),
  };
  const hasTrusted = trustedProxies.length > 0;
  const conditionOf = (header: string): string =>
    hasTrusted && (header === 'x-forwarded-for' || header === 'x-forwarded-proto') ? ' unless trusted' : '';
  const host = 'req.fhdr(host),field(1,:),lower';
  const hasWildcards = hosts.some(({ name }) => name.startsWith('*'));
  const otherwise = hasWildcards
    ? '*'
    : hosts
        .slice(-1)
        .map((each) => targetOf(each, i))
        .join();
  return section(
    `frontend site_${i}`,
    addresses.map((each) => `bind ${each.host}:${each.port}${each.host === '::' ? ' v4v6' : ''}${tls}`),
    'tcp-request session set-var(sess.client) src,regsub(^::ffff:,)',
    accessLog && [
      'log stdout len 8192 format raw daemon info',
      "log-format 'request %ST %Ta %ci %fi:%fp %HM %[var(txn.host)] %HU'",
      'http-request set-var(txn.host) req.fhdr(host)',
    ],
    '# The built-in proxy gets a request whose host or path a pod might read differently.',
    String.raw`acl plain_host req.fhdr(host) -m reg '^[\w-]+(?:[.][\w-]+)*(?::[0-9]+)?$'`,
    `http-request set-var(txn.to) ${host},map_str(${i}-hosts.map,${otherwise}) if plain_host { path_beg / } !METH_CONNECT`,
    hasWildcards && `http-request set-var(txn.to) ${host},map_reg(${i}-wildcards.map) if { var(txn.to) -m str * }`,
    hosts.some(({ paths }) => paths.length > 1) &&
      `http-request set-var(txn.to) var(txn.to),concat(,txn.path,?),map_beg(paths.map) if { var(txn.to) -m beg / } !{ path,set-var(txn.path) -m reg '${AMBIGUOUS_PATH}' }`,
    '# Most requests have no header to drop, and are scanned only once.',
    `http-request set-var(txn.odd) bool(1) if { req.hdrs -m reg '(?m)^(?:upgrade|${droppedName}):' }`,
    hasTrusted && [
      "# The built-in proxy gets a trusted proxy's request with its headers, except for those that HAProxy vouches for.",
      ...trustedProxies.map((each) => `acl trusted src ${each}`),
      ...['unset-var(txn.to)', 'unset-var(txn.odd)', 'del-header x-real-ip', `del-header ${LISTENER_HEADER}`].map(
        (action) => `http-request ${action} if trusted`,
      ),
    ],
    `http-request del-header '^(?:${droppedName})$' -m reg if { var(txn.odd) -m found }`,
    `http-request del-header upgrade if { var(txn.odd) -m found } { req.fhdr(upgrade) -m reg '${HTTP_UPGRADE}' }`,
    'http-request set-uri %[pathq] if !{ url_beg / } { fc_http_major 1 } { path_beg / }',
    Object.entries(headers).map(([name, value]) => `http-request add-header ${name} ${value}${conditionOf(name)}`),
    '# To retry a request that was sent, HAProxy copies it, which costs over a quarter of the throughput.',
    'http-request disable-l7-retry unless { http_first_req } || { var(txn.to),in_table(changing) }',
    `http-response add-header server ${SERVER_NAME} unless { res.fhdr(server) -m found }`,
    "acl grpc req.fhdr(content-type) -m reg '^application/grpc($|[+;])'",
    hidesAborts && [
      "# If a pod aborts an upload, this version closes the client's connection without a response, and the client repeats it.",
      `acl large req.hdr_val(content-length) gt ${BUFFERED_BYTES_MAX}`,
      'acl sized req.fhdr(content-length) -m found',
      'acl chunked req.fhdr(transfer-encoding) -m found',
    ],
    '# current.acl is cleared when this configuration is out of date. The relays lead to the built-in proxy.',
    'use_backend %[var(txn.to)] if METH_GET { int(1) -f current.acl } { var(txn.to),nbsrv gt 0 }',
    hidesAborts &&
      'use_backend relay if !grpc large || !grpc chunked || !grpc !sized !METH_DELETE !METH_OPTIONS { fc_http_major 2 }',
    'use_backend writes if { int(1) -f current.acl } { var(txn.to),nbsrv gt 0 }',
    'use_backend relay_grpc if { fc_http_major 2 } grpc',
    'default_backend relay',
  );
}

/** The first line is the default. A wildcard must exclude the names that have another certificate, or the key type would decide. */
function certificateList({ hosts }: NativeSite, { defaultCertificate }: Settings): string {
  const fileOf = ({ certificate = defaultCertificate }: NativeHost): string => certificate.file;
  const fallback = hosts.slice(-1).map(fileOf).join();
  const named = hosts.filter(({ name }) => name !== '' && !name.startsWith('**'));
  const byWildcard = Map.groupBy(named, ({ name }) => name.replace(/^[^.]+/u, '*'));
  const entries = [...byWildcard].flatMap(([wildcard, group]) => {
    const inherited = group.filter(({ name }) => name === wildcard).map(fileOf)[0];
    const others = group.filter((each) => fileOf(each) !== (inherited ?? fallback));
    const exclusions = others.slice(0, EXCLUDED_NAMES_MAX).map(({ name }) => ` !${name}`);
    return [
      ...others.map((each) => `${fileOf(each)} ${each.name}`),
      ...(inherited === undefined || inherited === fallback ? [] : [`${inherited} ${wildcard}${exclusions.join('')}`]),
    ];
  });
  return [`${fallback} !*`, ...entries].join('\n');
}

const globalSection = ({ workers, account, maxConnections, reusePort }: Settings): string =>
  section(
    'global',
    `nbthread ${workers}`,
    account !== undefined && [`user ${account.user}`, `group ${account.group}`],
    `maxconn ${maxConnections}`,
    !reusePort && 'noreuseport',
    'no strict-limits',
    `tune.bufsize ${limits.http2ClientLimits.headerBytesMax + 2048}`,
    'tune.http.maxhdr 1024',
    'tune.pattern.cache-size 0',
  );

const defaults = section(
  'defaults',
  'mode http',
  'balance roundrobin',
  'http-reuse always',
  'option abortonclose',
  'option dontlognull',
  'option idle-close-on-response',
  'option redispatch 1',
  `retries ${limits.TRIES_MAX - 1}`,
  `timeout http-request ${limits.HEAD_TIMEOUT_MS}ms`,
  `timeout http-keep-alive ${limits.CLIENT_IDLE_TIMEOUT_MS}ms`,
  '# This also ends a gRPC stream whose client is silent.',
  `timeout client ${limits.TUNNEL_IDLE_TIMEOUT_MS}ms`,
  `timeout connect ${limits.CONNECT_TIMEOUT_MS}ms`,
  `timeout check ${limits.CONNECT_TIMEOUT_MS}ms`,
  `timeout server ${FOREVER_MS}ms`,
  `timeout tunnel ${limits.TUNNEL_IDLE_TIMEOUT_MS}ms`,
  `timeout client-fin ${limits.CLIENT_STALL_TIMEOUT_MS}ms`,
);

const relay = (name: string, protocol: 'h1' | 'h2'): string =>
  section(
    `backend ${name}`,
    'http-request set-log-level silent',
    `server relay unix@${RELAY_SOCKET} proto ${protocol}`,
  );

/**
 * If a pod closes its connection without a response, HAProxy answers 502 only to the first request of a client's connection. Otherwise it
 * closes that connection or refuses the stream, and clients then repeat even a POST. So each write becomes such a first request.
 */
const writes = ({ hidesAborts }: Settings): string[] => [
  section(
    'backend writes',
    'option http-server-close',
    'http-reuse never',
    hidesAborts &&
      `http-request wait-for-body time ${limits.CLIENT_STALL_TIMEOUT_MS}ms if { req.fhdr(content-length) -m found }`,
    `http-request add-header ${WRITE_HEADER} %[var(txn.to)]`,
    `server self unix@${WRITE_SOCKET}`,
  ),
  section(
    'frontend writes_in',
    `bind unix@${WRITE_SOCKET} mode 666`,
    `http-request set-var(txn.to) req.fhdr(${WRITE_HEADER})`,
    `http-request del-header ${WRITE_HEADER}`,
    'http-request disable-l7-retry',
    'use_backend %[var(txn.to)]',
  ),
];

const backend = (upstream: Upstream, { backups: [backup] }: Settings): string =>
  section(
    `backend ${upstream.name}`,
    `timeout connect ${upstream.connectTimeoutMs}ms`,
    `timeout server ${upstream.readTimeoutMs}ms`,
    'retry-on conn-failure empty-response',
    `http-response deny if { res.hdrs,length gt ${limits.RESPONSE_HEAD_BYTES_MAX} }`,
    'http-response del-header upgrade unless { status 101 }',
    serversOf(upstream).map((server) => `server ${server.join(' ')}`),
    `server built-in ${backup} backup${upstream.protocol === 'h2c' ? ' proto h2' : ''}`,
  );

function render(sites: readonly NativeSite[], settings: Settings): Record<string, string> {
  const files: Record<string, string> = { 'current.acl': '1' };
  const paths: string[] = [];
  for (const [i, site] of sites.entries()) {
    const hosts = site.hosts.map((each) => ({ ...each, id: targetOf(each, i) }));
    const { exact = [], wildcard = [] } = Object.groupBy(hosts, ({ name }) =>
      /^[^*]/u.test(name) ? 'exact' : 'wildcard',
    );
    files[`${i}-hosts.map`] = lines(exact, ({ name, id }) => `${name} ${id}`);
    files[`${i}-wildcards.map`] = lines(wildcard, ({ name, id }) => `^${wildcardPattern(name) || '.*'}$ ${id}`);
    if (site.isEncrypted) files[`${i}-certificates.list`] = certificateList(site, settings);
    // The lookup appends a question mark to the path, so the longest prefix also finds an exact path.
    for (const { id, paths: own } of hosts.filter((each) => each.paths.length > 1))
      for (const { path, isExact, upstream } of own)
        paths.push(`${id}${path}${isExact ? '?' : ''} ${upstream?.name ?? 'none'}`);
  }
  files['paths.map'] = paths.sort((a, b) => b.indexOf(' ') - a.indexOf(' ')).join('\n');
  files['haproxy.cfg'] = [
    globalSection(settings),
    defaults,
    section('frontend hold', `bind unix@${HOLD_SOCKET} mode 600`, 'http-request return status 200'),
    ...sites.map((site, i) => frontend(site, i, settings)),
    section('backend changing', 'stick-table type string len 256 size 10k expire 1m store gpt0'),
    ...writes(settings),
    relay('relay', 'h1'),
    relay('relay_grpc', 'h2'),
    ...upstreamsOf(sites).map((each) => backend(each, settings)),
  ].join('\n\n');
  return Object.fromEntries(Object.entries(files).map(([name, text]) => [name, `${text}\n`]));
}

/** A server that has connections cannot be deleted, so a removed one stays disabled until the next reload. */
function serverCommands(before: readonly NativeSite[], after: readonly NativeSite[]): string[] {
  const loaded = new Map(upstreamsOf(before).map((each) => [each.name, each]));
  return upstreamsOf(after).flatMap((upstream) => {
    const [old, wanted] = [new Map(serversOf(loaded.get(upstream.name) ?? upstream)), new Map(serversOf(upstream))];
    const command = (verb: string, server: string): string => `@1 ${verb} ${upstream.name}/${server}`;
    const changes = [
      ...[...wanted].flatMap(([name, rest]) =>
        old.has(name)
          ? []
          : [command('add server', `${name} ${rest}`), command('enable health', name), command('enable server', name)],
      ),
      ...[...old.keys()].flatMap((name) => (wanted.has(name) ? [] : [command('disable server', name)])),
    ];
    return changes.length === 0 ? [] : [`@1 set table changing key ${upstream.name} data.gpt0 1`, ...changes];
  });
}

export const haproxy: Dialect = {
  runArgs: ['-W', '-db', '-S', `unix@${COMMAND_SOCKET},mode,600`, '-f', 'haproxy.cfg'],
  checkArgs: ['-c', '-f', 'haproxy.cfg'],
  reloadSignal: 'SIGUSR2',
  drainSignal: 'SIGUSR1',
  log: {
    started: /^\[NOTICE\] +\(\d+\) : Loading success/u,
    reloaded: /^\[NOTICE\] +\(\d+\) : Loading success/u,
    refused: /^\[WARNING\] +\(\d+\) : (?:config : )?(?:Loading failure|Failed to load worker)/u,
    workerStarted: /^\[NOTICE\] +\(\d+\) : (?:New|Initializing new) worker \((\d+)\)/u,
    workerExited: /^\[\w+\] +\(\d+\) : (?:Former|Current) worker \((\d+)\) exited/u,
    routine:
      /^\[NOTICE\]|^(?:\[WARNING\] +\(\d+\) : )?(?:Proxy|Server|Exiting|All workers) |worker \(\d+\) exited with code (?:0|143) /u,
  },
  stderrLineStart: /(?=\[(?:NOTICE|WARNING|ALERT)\] +\(\d+\) : )/u,
  unsupported({ protocol, bodyBytesMax, readTimeoutMs, sendTimeoutMs }) {
    if (protocol !== 'http' && protocol !== 'h2c') return 'TLS to the backend';
    if (bodyBytesMax > 0) return 'body limit';
    return readTimeoutMs === sendTimeoutMs ? undefined : 'different read and send timeouts';
  },
  render,
  runtimeApi: {
    serverCommands,
    success: /^(?:New server registered|Already exists a server|$)/u,
    bypass: '@1 clear acl current.acl',
    ping: 'show version',
    requests: { command: (pid) => `@!${pid} show sess`, found: / fe=site_/u },
  },
};
