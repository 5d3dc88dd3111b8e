/** nginx's configuration. Pure. test/golden/nginx has an example, and decision 0010 the design. */
import { droppedHeaders } from '../proxy/headers.ts';
import * as limits from '../proxy/limits.ts';
import {
  CLOSING_FILE,
  LISTENER_HEADER,
  RELAY_SOCKET,
  WRITE_HEADER,
  WRITE_SOCKET,
  type Dialect,
  type Settings,
} from './dialect.ts';
import { OWN_SERVERS_MAX, RELAY, RELAY_STATUS, serverBlocks, upstreamName } from './nginx-servers.ts';
import { AMBIGUOUS_PATH, FOREVER_MS, HTTP_UPGRADE, upstreamsOf, type NativeSite, type Upstream } from './plan.ts';
import { block, joined } from './syntax.ts';

const UNLIMITED_REQUESTS = 1_000_000_000;

/** nginx cannot drop headers by prefix. These are the `X-Forwarded-*` headers that frameworks and authenticating proxies use. */
const forwardedSuffixes =
  `access-token by client-cert email for groups host method path port preferred-username prefix proto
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

const listener = { [LISTENER_HEADER]: '$server_addr:$server_port' };

function podHeaders(sites: readonly NativeSite[]): string {
  const isDualStack = sites.some(({ addresses }) => addresses.some(({ host }) => host === '::'));
  const client = isDualStack ? '$unmapped_address' : '$remote_addr';
  const publicPorts = sites.flatMap(({ addresses, publicPort }) =>
    publicPort === undefined ? [] : addresses.map(({ port }) => `${port} ${publicPort};`),
  );
  const headers = {
    host: '$http_host',
    ...listener,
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
    .filter((each) => !['content-length', 'transfer-encoding', 'te'].includes(each) && !(each in headers));
  const all = { ...headers, ...Object.fromEntries([...dropped, WRITE_HEADER].map((name) => [name, ''])) };
  const ofHttp1 = { te: '$trailers', upgrade: '$upgrade', connection: '$connection_upgrade', [WRITE_HEADER]: '$write' };
  return joined(
    isDualStack && block('map $remote_addr $unmapped_address', '"~^::ffff:(.*[.].*)" $1;', 'default $remote_addr;'),
    publicPorts.length > 0 && block('map $server_port $public_port', publicPorts, 'default $server_port;'),
    '# An empty value drops the header.',
    setHeaders('proxy', { ...all, ...ofHttp1 }),
    upstreamsOf(sites).some(({ protocol }) => protocol === 'h2c') && setHeaders('grpc', all),
  );
}

/** The built-in proxy gets the other headers as the client sent them. */
const relayHeaders = { host: '$target_host', 'x-real-ip': '$remote_addr', ...listener };

/** The part that all server blocks have in common. */
const everyServer = ({ trustedProxies }: Settings): string =>
  joined(
    '# A reload closes idle connections, even if a request is on its way. So clients are first asked to close theirs.',
    block(`if (-f ${CLOSING_FILE})`, 'set $closing $close_if_http1;'),
    block('if ($is_ambiguous_host)', RELAY),
    trustedProxies.length > 0 && block('if ($is_trusted_proxy)', RELAY),
    `error_page ${RELAY_STATUS} = @relay;`,
    block(
      'location @relay',
      'access_log off;',
      'proxy_pass http://relay$request_uri;',
      'proxy_method $request_method;',
      setHeaders('proxy', {
        ...relayHeaders,
        te: '$http_te',
        connection: '$http_connection',
        upgrade: '$http_upgrade',
      }),
      setHeaders('grpc', relayHeaders),
      ['proxy', 'grpc'].map((module) => `${module}_next_upstream off;`),
      `client_body_timeout ${FOREVER_MS}ms;`,
      block('if ($is_grpc)', `grpc_pass unix:${RELAY_SOCKET};`),
    ),
  );

const storage = joined(
  ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path temporary;`),
  ['server_names', 'map', 'variables'].flatMap((name) => [
    `${name}_hash_bucket_size 512;`,
    `${name}_hash_max_size 131072;`,
  ]),
  'proxy_headers_hash_bucket_size 256;',
  'proxy_headers_hash_max_size 1024;',
  'request_pool_size 8k;',
);

const clients = ({ servesPlainHttp2, accessLog, trustedProxies }: Settings): string =>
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
    trustedProxies.length > 0 &&
      block(
        'geo $is_trusted_proxy',
        trustedProxies.map((each) => `${each} 1;`),
      ),
  );

const map = (from: string, to: string, ...cases: readonly string[]): string => block(`map "${from}" ${to}`, cases);

const forwarding = joined(
  '# Pods and the built-in proxy',
  'include pod-headers.conf;',
  'proxy_http_version 1.1;',
  'proxy_buffering off;',
  'proxy_request_buffering off;',
  `proxy_buffers 4 ${limits.RESPONSE_HEAD_BYTES_MAX};`,
  'proxy_redirect off;',
  ['proxy', 'grpc'].flatMap((module) => [
    `${module}_next_upstream_tries ${limits.TRIES_MAX + 1};`,
    `${module}_read_timeout ${FOREVER_MS}ms;`,
    `${module}_send_timeout ${FOREVER_MS}ms;`,
    `${module}_buffer_size ${limits.RESPONSE_HEAD_BYTES_MAX};`,
    `${module}_ignore_headers x-accel-redirect x-accel-expires x-accel-limit-rate x-accel-buffering x-accel-charset;`,
  ]),
  '# HTTP/2 clients refuse a response that offers an upgrade. nginx itself sets the header of a 101.',
  'proxy_hide_header upgrade;',
  'add_header upgrade $accepted_upgrade always;',
  'add_header connection $closing always;',
  'uninitialized_variable_warn off;',
  map('$status', '$accepted_upgrade', '101 $upstream_http_upgrade;'),
  map('$http2$http_upgrade', '$close_if_http1', '"" close;'),
  map('$http_upgrade', '$upgrade', `"~${HTTP_UPGRADE}" "";`, 'default $http_upgrade;'),
  map('$upgrade', '$connection_upgrade', '"" "";', 'default upgrade;'),
  map('$http_te', '$trailers', 'trailers trailers;'),
  map('$http2,$content_type', '$is_grpc', '"~^h2c?,application/grpc($|[+;])" 1;'),
  map('$request', '$target_host', '"~*^[^ ]+ +https?://([^/? ]+)" $1;', 'default $http_host;'),
  '# A pod must get the Host header by which the request was routed.',
  map('$host $http_host', '$is_ambiguous_host', String.raw`"~*^([\w.-]+) \1(:[0-9]+)?$" "";`, 'default 1;'),
  map('$request_uri', '$is_ambiguous_path', `"~^[^?]*?(?:${AMBIGUOUS_PATH})" 1;`),
);

/** nginx retries a request that a pod has read, unless it is a POST, PATCH or LOCK. No setting adds other methods. */
const writes = joined(
  '# A write such as PUT comes back here as a POST, so that it is retried only until it has been sent.',
  map(
    '$request_method',
    '$is_repeated_write',
    ...['GET', 'HEAD', 'OPTIONS', 'POST', 'PATCH'].map((each) => `${each} "";`),
    'default 1;',
  ),
  map('$is_repeated_write', '$sent_method', '1 POST;', 'default $request_method;'),
  'proxy_method $sent_method;',
  block(
    'server',
    `listen unix:${WRITE_SOCKET};`,
    'access_log off;',
    '# The variables that only the locations of native hosts set.',
    ['write', 'source', 'closing'].map((name) => `set $${name} "";`),
    block(
      'location /',
      block(
        `if ($http_${WRITE_HEADER.replaceAll('-', '_')} !~ "^(?<method>[^ ]+) (?<upstream>[^ ]+) ?(?<from>.*)")`,
        'return 400;',
      ),
      'proxy_pass http://$upstream;',
      'proxy_method $method;',
      'proxy_bind $from;',
      `proxy_connect_timeout ${limits.CONNECT_TIMEOUT_MS}ms;`,
      setHeaders('proxy', { host: '$http_host', te: '$http_te', connection: '', [WRITE_HEADER]: '' }),
    ),
  ),
);

function upstreamBlocks(upstreams: readonly Upstream[], { backups }: Settings): string[] {
  // nginx allocates each upstream's idle connections in advance.
  const idle = upstreams.length > OWN_SERVERS_MAX ? 64 : limits.IDLE_CONNECTIONS_MAX;
  const upstream = (name: string, servers: readonly string[]): string =>
    block(
      `upstream ${name}`,
      servers.map((each) => `server ${each} max_fails=0;`),
      `keepalive ${idle};`,
      `keepalive_requests ${UNLIMITED_REQUESTS};`,
      `keepalive_timeout ${limits.BACKEND_IDLE_TIMEOUT_MS}ms;`,
    );
  const serversOf = ({ servers }: Upstream): string[] => {
    // The source address is bound for the backup too, which therefore needs its family.
    const isIpv6 = servers[0]?.source?.includes(':') === true;
    const backup = backups.filter((each) => each.startsWith('[') === isIpv6).map((each) => `${each} backup`);
    return [...servers.map(({ address }) => address), ...backup];
  };
  return [
    upstream('relay', [`unix:${RELAY_SOCKET}`]),
    ...upstreams.map((each) => upstream(upstreamName(each), serversOf(each))),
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
    writes,
    ...upstreamBlocks(upstreams, settings),
    ...sites.flatMap((site, i) => serverBlocks(site, i, settings)),
  ];
  const config = joined(
    'daemon off;',
    'pid nginx.pid;',
    'error_log stderr notice;',
    'pcre_jit on;',
    account !== undefined && `user ${account.user} ${account.group};`,
    `worker_processes ${workers};`,
    block('events', `worker_connections ${connections + (listeners + 4) * workers};`),
    block('http', sections.join('\n\n')),
  );
  return {
    'pod-headers.conf': `${podHeaders(sites)}\n`,
    'server.conf': `${everyServer(settings)}\n`,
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
    reloaded: /^\S+ \S+ \[notice\] (\d+)#\d+: gracefully shutting down/u,
    workerStarted: /^\S+ \S+ \[notice\] \S+ start worker process (\d+)$/u,
    workerExited: /^\S+ \S+ \[\w+\] \S+ worker process (\d+) exited/u,
    refused: /^\S+ \S+ \[emerg\] \S+ (?!initgroups|bind)/u,
    routine: /^\S+ \S+ \[notice\]/u,
  },
  unsupported({ protocol, servers: [first, ...others] }) {
    if (protocol !== 'http' && protocol !== 'h2c') return 'TLS to the backend';
    return others.some(({ source }) => source !== first?.source) ? 'endpoints in several networks' : undefined;
  },
  render,
};
