/** nginx's configuration. Pure. test/golden/nginx has an example, and decision 0010 the design. */
import { hopByHopHeaders } from '@naru/component';
import { droppedHeaders } from '../proxy/headers.ts';
import * as limits from '../proxy/limits.ts';
import { BACKEND_FAILED, BACKEND_TIMED_OUT, SERVER_NAME } from '../proxy/proxy-error.ts';
import {
  CONNECTION_HEADER,
  currentLink,
  LISTENER_HEADER,
  OLD_WORKER_TIMEOUT_MS,
  RELAY_SOCKET,
  type Dialect,
  type Settings,
} from './dialect.ts';
import { OWN_SERVERS_MAX, serverBlocks, upstreamName } from './nginx-servers.ts';
import { FOREVER_MS, PLAIN_HOST, PLAIN_TARGET, upstreamsOf, type NativeSite, type Upstream } from './plan.ts';
import { block, joined } from './syntax.ts';

/**
 * The digits of a small body's Content-Length. Such a body fits into a socket's send buffer, which matters because nginx's HTTP/1.1
 * client does not resume a blocked upload once the response has begun.
 */
const BODY_DIGITS_MAX = 5;
const UNLIMITED_REQUESTS = 1_000_000_000;

/** nginx cannot drop headers by prefix. These are the `X-Forwarded-*` headers that frameworks and authenticating proxies use. */
const forwardedSuffixes =
  `access-token by client-cert email for groups host listener method path port preferred-username prefix proto
  protocol scheme server ssl tls-client-cert uri url user`.split(/\s+/u);

/** A header name with each combination of hyphens and underscores. */
const spellingsOf = (name: string): string[] =>
  name
    .split('-')
    .reduce<string[]>(
      (all, word) => (all.length === 0 ? [word] : all.flatMap((each) => [`${each}-${word}`, `${each}_${word}`])),
      [],
    );

const setHeaders = (module: 'proxy' | 'grpc', headers: Readonly<Record<string, string>>): string[] =>
  Object.entries(headers).map(([name, value]) => `${module}_set_header ${name} "${value}";`);

function podHeaders(sites: readonly NativeSite[]): string {
  const isDualStack = sites.some(({ addresses }) => addresses.some(({ host }) => host === '::'));
  const client = isDualStack ? '$unmapped_address' : '$remote_addr';
  const publicPorts = sites.flatMap(({ addresses, publicPort }) =>
    publicPort === undefined ? [] : addresses.map(({ port }) => `${port} ${publicPort};`),
  );
  const headers = {
    host: '$http_host',
    te: '$http_te',
    'x-forwarded-for': client,
    'x-forwarded-host': '$http_host',
    'x-forwarded-port': publicPorts.length > 0 ? '$public_port' : '$server_port',
    'x-forwarded-proto': '$scheme',
    'x-forwarded-scheme': '$scheme',
    'x-real-ip': client,
    'x-scheme': '$scheme',
  };
  const dropped = [...droppedHeaders, ...forwardedSuffixes.map((each) => `x-forwarded-${each}`)]
    .flatMap(spellingsOf)
    .filter((each) => each !== 'content-length' && !(each in headers));
  return joined(
    isDualStack && block('map $remote_addr $unmapped_address', '"~^::ffff:(.*[.].*)" $1;', 'default $remote_addr;'),
    publicPorts.length > 0 && block('map $server_port $public_port', publicPorts, 'default $server_port;'),
    setHeaders('proxy', headers),
    '# An empty value drops the header.',
    setHeaders('proxy', Object.fromEntries(dropped.map((name) => [name, '']))),
  );
}

/** The built-in proxy gets the other headers as the client sent them. */
const relayHeaders = {
  host: '$target_host',
  'x-real-ip': '$remote_addr',
  [LISTENER_HEADER]: '$server_addr:$server_port',
};

/** The named locations of every server block. */
function fallbacks({ generation }: Settings): string {
  const relay = (name: string, ...own: readonly string[]): string[] => {
    // Without `postpone_output 0`, an aborted response can lose its head, and the client then repeats the request.
    const body = [...own, 'postpone_output 0;', 'error_page 502 = @failed;', 'access_log off;'];
    return [
      block(`location @${name}`, `try_files /${currentLink(generation)}/ @${name}_closing;`, body),
      block(`location @${name}_closing`, 'keepalive_timeout 0;', body),
    ];
  };
  return joined(
    '# A reload closes idle connections, even if a request is on its way. So workers that are about to be replaced',
    '# end each connection with its next response.',
    relay(
      'relay_http1',
      'proxy_pass http://relay_http1$request_uri;',
      'add_header upgrade $upstream_http_upgrade always;',
      ...setHeaders('proxy', {
        ...relayHeaders,
        te: '$http_te',
        connection: '$http_connection',
        upgrade: '$http_upgrade',
      }),
    ),
    relay('relay_http2', 'grpc_pass grpc://relay_http2;', `client_body_timeout ${FOREVER_MS}ms;`),
    block('location @failed', `return 502 "${BACKEND_FAILED}\\n";`),
    block('location @timed_out', `return 504 "${BACKEND_TIMED_OUT}\\n";`),
  );
}

const storage = joined(
  'root .;',
  ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path temporary;`),
  ['server_names', 'map', 'variables'].flatMap((name) => [
    `${name}_hash_bucket_size 512;`,
    `${name}_hash_max_size 131072;`,
  ]),
  'proxy_headers_hash_bucket_size 256;',
  'proxy_headers_hash_max_size 1024;',
  'request_pool_size 8k;',
);

const clients = ({ servesPlainHttp2, accessLog }: Settings): string =>
  joined(
    '# Clients',
    servesPlainHttp2 && 'http2 on;',
    'ssl_protocols TLSv1.2 TLSv1.3;',
    'server_tokens off;',
    'underscores_in_headers on;',
    'ignore_invalid_headers off;',
    `large_client_header_buffers 2 ${limits.http2ClientLimits.headerBytesMax};`,
    'client_max_body_size 0;',
    `client_body_timeout ${limits.CLIENT_STALL_TIMEOUT_MS}ms;`,
    'client_body_buffer_size 64k;',
    `keepalive_requests ${UNLIMITED_REQUESTS};`,
    `keepalive_timeout ${limits.CLIENT_IDLE_TIMEOUT_MS}ms;`,
    'types {}',
    'default_type "text/plain; charset=utf-8";',
    'log_format naru "request $status ${request_time}s $remote_addr $server_addr:$server_port $request_method $host $request_uri";',
    `access_log ${accessLog ? '"" naru buffer=32k flush=100ms' : 'off'};`,
  );

const forwarding = joined(
  '# Pods and the built-in proxy',
  'include pod-headers.conf;',
  'proxy_http_version 1.1;',
  'proxy_buffering off;',
  'proxy_request_buffering off;',
  `proxy_buffers 4 ${limits.RESPONSE_HEAD_BYTES_MAX};`,
  'proxy_redirect off;',
  ['proxy', 'grpc'].flatMap((module) => [
    `${module}_next_upstream off;`,
    `${module}_read_timeout ${FOREVER_MS}ms;`,
    `${module}_send_timeout ${FOREVER_MS}ms;`,
    `${module}_buffer_size ${limits.RESPONSE_HEAD_BYTES_MAX};`,
    `${module}_ignore_headers x-accel-redirect x-accel-expires x-accel-limit-rate x-accel-buffering x-accel-charset;`,
    `${module}_pass_header server;`,
  ]),
  [...hopByHopHeaders].map((name) => `proxy_hide_header ${name};`),
  setHeaders('grpc', { ...relayHeaders, [CONNECTION_HEADER]: '$http_connection', 'proxy-connection': '' }),
  block('map $upstream_http_server $default_server', `"" ${SERVER_NAME};`),
  block('map $request $target_host', '"~*^[^ ]+ +https?://([^/? ]+)" $1;', 'default $http_host;'),
);

/** Each part of a request that nginx forwards itself, with its PCRE. One map for all of them is faster than one for each. */
const plainRequest = {
  $request: `(?:GET|HEAD) ${PLAIN_TARGET} HTTP/1[.][01]`,
  $http_host: PLAIN_HOST,
  $http_connection: '(?i:keep-alive|close|)',
  $http_te: '(?:trailers)?',
  $http_transfer_encoding$content_length: '',
};

const routing = ({ generation }: Settings): string =>
  joined(
    "# A plain GET or HEAD in HTTP/1 goes to a pod while its upstream's marker file exists. All others go to the built-in proxy.",
    block(
      `map "${Object.keys(plainRequest).join('\\n')}" $markers`,
      `"~^${Object.values(plainRequest).join('\\n')}$" /${currentLink(generation)};`,
      'default /none;',
    ),
    '# HTTP/2 requests and large uploads need the gRPC module, which is a full-duplex HTTP/2 client.',
    block(
      'map "$http2,$http_transfer_encoding$content_length,$request" $relay',
      '"~^h2" @relay_http2;',
      `"~^,[^,]{${BODY_DIGITS_MAX + 1},},[^ ]+ /" @relay_http2;`,
      'default @relay_http1;',
    ),
    '# The built-in proxy retries a request that got no response, or no connection in time.',
    'error_page 502 = $after_failure;',
    'error_page 504 = $after_timeout;',
    block('map $upstream_bytes_received $after_failure', '0 @relay_http1;', 'default @failed;'),
    block('map $upstream_bytes_sent $after_timeout', '0 @relay_http1;', 'default @timed_out;'),
  );

function upstreamBlocks(upstreams: readonly Upstream[]): string[] {
  // nginx allocates each upstream's idle connections in advance.
  const idle = upstreams.length > OWN_SERVERS_MAX ? 64 : limits.IDLE_CONNECTIONS_MAX;
  const upstream = (name: string, servers: readonly { readonly address: string }[]): string =>
    block(
      `upstream ${name}`,
      servers.map(({ address }) => `server ${address} max_fails=0;`),
      `keepalive ${idle};`,
      `keepalive_requests ${UNLIMITED_REQUESTS};`,
      `keepalive_timeout ${limits.BACKEND_IDLE_TIMEOUT_MS}ms;`,
    );
  const relay = [{ address: `unix:${RELAY_SOCKET}` }];
  return [
    ...['relay_http1', 'relay_http2'].map((name) => upstream(name, relay)),
    ...upstreams.map((each) => upstream(upstreamName(each), each.servers)),
  ];
}

function render(sites: readonly NativeSite[], settings: Settings): Record<string, string> {
  const { account, workers } = settings;
  // A request also takes a connection to a backend.
  const connections = Math.ceil((2 * settings.maxConnections) / workers);
  const listeners = sites.flatMap(({ addresses }) => addresses).length;
  const upstreams = upstreamsOf(sites).filter((each) => each.servers.length > 0);
  const sections = [
    storage,
    clients(settings),
    forwarding,
    routing(settings),
    ...upstreamBlocks(upstreams),
    ...sites.flatMap((site, i) => serverBlocks(site, i, settings)),
  ];
  const config = joined(
    'daemon off;',
    'pid nginx.pid;',
    'error_log stderr notice;',
    'pcre_jit on;',
    account !== undefined && `user ${account.user} ${account.group};`,
    `worker_processes ${workers};`,
    `worker_shutdown_timeout ${OLD_WORKER_TIMEOUT_MS}ms;`,
    block('events', `worker_connections ${connections + (listeners + 4) * workers};`),
    block('http', sections.join('\n\n')),
  );
  return {
    ...Object.fromEntries(upstreams.map((each) => [upstreamName(each), ''])),
    'pod-headers.conf': `${podHeaders(sites)}\n`,
    'fallbacks.conf': `${fallbacks(settings)}\n`,
    'nginx.conf': `${config}\n`,
  };
}

const runArgs = ['-p', './', '-e', 'stderr', '-c', 'nginx.conf'];

export const nginx: Dialect = {
  runArgs,
  checkArgs: [...runArgs, '-t', '-q'],
  reloadSignal: 'SIGHUP',
  drainSignal: 'SIGQUIT',
  log: {
    started: /^\S+ \S+ \[notice\] \S+ start worker process \d/u,
    reloaded: /^\S+ \S+ \[notice\] \S+ gracefully shutting down/u,
    workerStarted: /^\S+ \S+ \[notice\] \S+ start worker process (\d+)$/u,
    workerExited: /^\S+ \S+ \[\w+\] \S+ worker process (\d+) exited/u,
    refused: /^\S+ \S+ \[emerg\] \S+ (?!initgroups|bind)/u,
    routine: /^\S+ \S+ \[notice\]/u,
  },
  unsupported({ protocol, servers: [first, ...others] }) {
    if (protocol !== 'http') return 'TLS or HTTP/2 to the backend';
    return others.some(({ source }) => source !== first?.source) ? 'endpoints in several networks' : undefined;
  },
  render,
  markerOf: upstreamName,
};
