/** nginx's configuration. Pure. */
import { crc32 } from 'node:zlib';
import { formatHostPort } from '@naru/component';
import { droppedHeaders } from '../proxy/headers.ts';
import * as limits from '../proxy/limits.ts';
import { BACKEND_FAILED, BACKEND_TIMED_OUT, SERVER_NAME } from '../proxy/proxy-error.ts';
import {
  currentLink,
  lines,
  LISTENER_HEADER,
  OLD_WORKER_TIMEOUT_MS,
  RELAY_SOCKET,
  type Dialect,
  type Settings,
} from './dialect.ts';
import {
  FOREVER_MS,
  PLAIN_HOST,
  PLAIN_TARGET,
  upstreamsOf,
  wildcardPattern,
  type NativeHost,
  type NativePath,
  type NativeSite,
  type Upstream,
} from './plan.ts';

/**
 * nginx keeps a body in memory so that it can retry the request. If the Content-Length is unknown or has more digits, the built-in
 * proxy streams the body and enforces its limit.
 */
const BODY_DIGITS_MAX = 5;
/**
 * The hosts of a site that get a server block of their own, and the certificates that are loaded in advance. Both slow every reload.
 * Further hosts share blocks and look up their upstreams by name, and further certificates are read at each handshake.
 */
const OWN_SERVERS_MAX = 50;
/** Each path of a shared block needs a variable. */
const SHARED_PATHS_MAX = 16;

/**
 * Each request tests whether a file of its generation still exists. A system call for that costs 6% of the throughput, and nginx
 * caches the result for a whole second. So the file's name changes every hundredth of a second.
 */
const ticks = Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`tick-${String(i).padStart(2, '0')}`, '']));

/** nginx cannot drop headers by prefix. These are the `X-Forwarded-*` headers that frameworks and authenticating proxies use. */
const forwardedSuffixes =
  `access-token by client-cert email for groups host listener method path port preferred-username prefix proto
  protocol scheme server ssl tls-client-cert uri url user`.split(/\s+/u);

/** nginx compares a variable with each upstream's name in turn, which is faster if they begin differently. */
const upstreamName = ({ name }: Upstream): string => `${crc32(name).toString(36).slice(-2)}_${name}`;
const nameOf = ({ name }: NativeHost): string => (name.startsWith('*') ? `"~^${wildcardPattern(name)}$"` : `"${name}"`);

/** A header name with each combination of hyphens and underscores. */
const spellingsOf = (name: string): string[] =>
  name
    .split('-')
    .reduce<string[]>(
      (all, word) => (all.length === 0 ? [word] : all.flatMap((each) => [`${each}-${word}`, `${each}_${word}`])),
      [],
    );

const setHeaders = (module: string, headers: Readonly<Record<string, string>>): string =>
  lines(Object.entries(headers), ([name, value]) => `${module}_set_header ${name} "${value}";`);

function podHeaders(client: string, port: string): string {
  const dropped = [...droppedHeaders, ...forwardedSuffixes.map((each) => `x-forwarded-${each}`)]
    .flatMap(spellingsOf)
    .filter((each) => !['content-length', 'host'].includes(each));
  return setHeaders('proxy', {
    host: '$http_host',
    ...Object.fromEntries(dropped.map((name) => [name, ''])),
    te: '$http_te',
    'x-forwarded-for': client,
    'x-forwarded-host': '$http_host',
    'x-forwarded-port': port,
    'x-forwarded-proto': '$scheme',
    'x-forwarded-scheme': '$scheme',
    'x-real-ip': client,
    'x-scheme': '$scheme',
  });
}

/** The built-in proxy gets the other headers as the client sent them. */
const relayHeaders = {
  host: '$target_host',
  te: '$http_te',
  'x-real-ip': '$remote_addr',
  [LISTENER_HEADER]: '$server_addr:$server_port',
};
const relay = `proxy_pass http://relay; access_log off;
${setHeaders('proxy', { ...relayHeaders, connection: '$http_connection', upgrade: '$http_upgrade' })}`;

function location({ path, isExact, upstream }: NativePath, variable: string | undefined): string {
  const head = `location ${isExact ? '= ' : ''}"${path}"`;
  const [server] = upstream?.servers ?? [];
  if (upstream === undefined || server === undefined) return `${head} { return 418; }`;
  // Once the read timeout has passed, no other endpoint is tried.
  return `${head} { proxy_pass http://${variable ?? upstreamName(upstream)}; proxy_bind ${server.source ?? 'off'}; add_header server $default_server always;
  proxy_request_buffering on; client_max_body_size ${10 ** BODY_DIGITS_MAX};
  proxy_connect_timeout ${upstream.connectTimeoutMs}ms; proxy_send_timeout ${upstream.sendTimeoutMs}ms;
  proxy_read_timeout ${upstream.readTimeoutMs}ms; proxy_next_upstream_timeout ${upstream.readTimeoutMs}ms; }`;
}

/**
 * A reload closes idle connections, even if a request is on its way. So workers that are being replaced first end each connection
 * with its next response. They leave those requests to the built-in proxy, which already has the new routes.
 */
function routes({ paths }: NativeHost, { generation }: Settings, variableOf?: (path: number) => string): string {
  const common = `if (!-f ${currentLink(generation)}/tick-$tick) { return 419; }
return 418;
location @relay { ${relay} }
location @closing { ${relay} keepalive_timeout 0; }
location @grpc { grpc_pass grpc://relay_grpc; access_log off; client_body_timeout ${FOREVER_MS}ms; }`;
  if (paths.length === 0) return common;
  return `if (-f $file_if_plain) { break; }
${common}
location @failed { return 502 "${BACKEND_FAILED}\\n"; }
location @timed_out { return 504 "${BACKEND_TIMED_OUT}\\n"; }
${lines(paths.entries(), ([i, each]) => location(each, variableOf?.(i)))}`;
}

/** The dot keeps a name from being read as a keyword of a map. */
const mapKeyOf = ({ name }: NativeHost): string =>
  name.startsWith('*') ? `"~*^${wildcardPattern(name)}[.]$"` : `"${name}."`;

function listens(
  { addresses, isEncrypted }: NativeSite,
  { servesPlainHttp2, reusePort }: Settings,
  isDefault: boolean,
): string {
  return lines(addresses, (address) => {
    const options = [
      'default_server',
      isEncrypted && (servesPlainHttp2 ? 'ssl' : 'ssl http2'),
      reusePort && 'reuseport',
      address.host === '::' && 'ipv6only=off',
    ];
    return `listen ${[formatHostPort(address), ...(isDefault ? options : [])].filter(Boolean).join(' ')};`;
  });
}

function servers(site: NativeSite, i: number, settings: Settings): string {
  const { hosts, isEncrypted } = site;
  const fileOf = ({ certificate = settings.defaultCertificate }: NativeHost): string => certificate.file;
  const fallback = hosts.slice(-1).map(fileOf).join();
  const special = hosts.filter((each) => fileOf(each) !== fallback);
  const preloaded = new Set(special.slice(0, OWN_SERVERS_MAX));
  const isLazy = special.length > preloaded.size;
  // Wildcards apply in the order of the file, so they share no block.
  const shared = new Set(
    hosts
      .slice(OWN_SERVERS_MAX)
      .filter((each) => /^[^*]/u.test(each.name) && !preloaded.has(each) && each.paths.length <= SHARED_PATHS_MAX),
  );
  const variableOf = (path: number): string => `$to_${i}_${path}`;
  const entries = [...shared].flatMap((host) =>
    host.paths.flatMap(({ upstream }, path) =>
      upstream === undefined ? [] : [{ path, line: `${mapKeyOf(host)} ${upstreamName(upstream)};` }],
    ),
  );
  const blocks = Map.groupBy(hosts, (host) => {
    const isDefault = host.name === '';
    const file = isDefault && isLazy ? `$certificate_${i}` : fileOf(host);
    const tls =
      isEncrypted && (isDefault || preloaded.has(host)) ? `ssl_certificate ${file}; ssl_certificate_key ${file};` : '';
    const rules = shared.has(host) ? routes(host, settings, variableOf) : `# ${host.name}\n${routes(host, settings)}`;
    return `${listens(site, settings, isDefault)} ${tls}\n${rules}`;
  });
  return `${isLazy ? `map $ssl_server_name. $certificate_${i} { default ${fallback};\n${lines(hosts, (each) => `${mapKeyOf(each)} ${fileOf(each)};`)} }` : ''}
${lines(
  Map.groupBy(entries, ({ path }) => path),
  ([path, own]) => `map $host. ${variableOf(path)} {\n${lines(own, ({ line }) => line)} }`,
)}
${lines(blocks, ([body, own]) => `server {\n${lines(own, (each) => `server_name ${nameOf(each)};`)}\n${body}\n}`)}`;
}

function render(sites: readonly NativeSite[], settings: Settings): Record<string, string> {
  const { account, workers } = settings;
  // A request also takes a connection to a backend.
  const connections = Math.ceil((2 * settings.maxConnections) / workers);
  const addresses = sites.flatMap(({ addresses: own, publicPort }) => own.map((each) => ({ ...each, publicPort })));
  const publicPorts = addresses.filter(({ publicPort }) => publicPort !== undefined);
  const client = addresses.some(({ host }) => host === '::') ? '$unmapped_address' : '$remote_addr';
  const upstreams = upstreamsOf(sites).filter((each) => each.servers.length > 0);
  // nginx allocates each upstream's idle connections in advance.
  const idle = upstreams.length > OWN_SERVERS_MAX ? 64 : limits.IDLE_CONNECTIONS_MAX;
  const keepAlive = `keepalive ${idle}; keepalive_requests 1000000000; keepalive_timeout ${limits.BACKEND_IDLE_TIMEOUT_MS}ms;`;
  const accel = 'x-accel-redirect x-accel-expires x-accel-limit-rate x-accel-buffering x-accel-charset';
  const config = `daemon off; pid nginx.pid; error_log stderr notice; pcre_jit on;
${account === undefined ? '' : `user ${account.user} ${account.group};`}
worker_processes ${workers}; worker_shutdown_timeout ${OLD_WORKER_TIMEOUT_MS}ms;
events { worker_connections ${connections + (addresses.length + 4) * workers}; }
http {
${lines(['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'], (name) => `${name}_temp_path temporary;`)}
${lines(['server_names', 'map', 'variables'], (name) => `${name}_hash_bucket_size 512; ${name}_hash_max_size 131072;`)}
proxy_headers_hash_bucket_size 256; proxy_headers_hash_max_size 1024;
${settings.servesPlainHttp2 ? 'http2 on;' : ''}
server_tokens off; underscores_in_headers on; ignore_invalid_headers off; request_pool_size 8k;
types {} default_type "text/plain; charset=utf-8";
open_file_cache max=2; open_file_cache_valid 1s;
ssl_protocols TLSv1.2 TLSv1.3;
keepalive_requests 1000000000; keepalive_timeout ${limits.CLIENT_IDLE_TIMEOUT_MS}ms; large_client_header_buffers 4 16k;
client_max_body_size 0; client_body_buffer_size ${10 ** BODY_DIGITS_MAX + 1}; client_body_timeout ${limits.CLIENT_STALL_TIMEOUT_MS}ms;
proxy_http_version 1.1; proxy_buffering off; proxy_request_buffering off; proxy_redirect off; proxy_next_upstream_tries ${limits.TRIES_MAX};
proxy_buffers 4 ${limits.RESPONSE_HEAD_BYTES_MAX};
${lines(
  ['proxy', 'grpc'],
  (module) => `${module}_read_timeout ${FOREVER_MS}ms; ${module}_send_timeout ${FOREVER_MS}ms;
${module}_buffer_size ${limits.RESPONSE_HEAD_BYTES_MAX}; ${module}_ignore_headers ${accel}; ${module}_pass_header server;`,
)}
${podHeaders(client, publicPorts.length === 0 ? '$server_port' : '$public_port')}
${setHeaders('grpc', relayHeaders)}

map $remote_addr $unmapped_address { "~^::ffff:(.*[.].*)" $1; default $remote_addr; }
map $server_port $public_port { ${lines(publicPorts, ({ port, publicPort }) => `${port} ${publicPort};`)} default $server_port; }
map $upstream_http_server $default_server { "" ${SERVER_NAME}; }
map $request $target_host { "~*^[^ ]+ +https?://([^/? ]+)" $1; default $http_host; }
map $msec $tick { "~[.](..)" $1; }
map "$msec $http_host $http_connection\\n$http_te\\n$http_transfer_encoding$content_length $request" $file_if_plain {
  "~^[0-9]+[.](..). ${PLAIN_HOST} (?i:keep-alive|close|)\\n(?:trailers)?\\n(?: (?:GET|HEAD|OPTIONS|DELETE)|[0-9]{1,${BODY_DIGITS_MAX}} [A-Z]+) ${PLAIN_TARGET} HTTP/[0-9.]+$" ${currentLink(settings.generation)}/tick-$1;
  default none;
}
map $http2$content_type $relay { "~^h2c?application/grpc($|[+;])" @grpc; default @relay; }
map $http2 $closing { "" @closing; default $relay; }
# The endpoints may be out of date. The built-in proxy gets a request that is still unsent, or an unanswered GET.
map "$request_method $upstream_bytes_received;$upstream_bytes_sent" $failed { "~[; ]0$|^(GET|HEAD)[0, ]+;" @relay; default @failed; }
map $upstream_bytes_sent $timed_out { "~(^| )0$" @relay; default @timed_out; }
error_page 418 = $relay; error_page 419 = $closing; error_page 502 = $failed; error_page 504 = $timed_out;

log_format naru "request $status \${request_time}s $remote_addr $server_addr:$server_port $request_method $host $request_uri";
access_log ${settings.accessLog ? '"" naru buffer=32k flush=100ms' : 'off'};

${lines(['relay', 'relay_grpc'], (name) => `upstream ${name} { server unix:${RELAY_SOCKET}; ${keepAlive} }`)}
${lines(upstreams, (each) => `upstream ${upstreamName(each)} { ${lines(each.servers, ({ address }) => `server ${address} max_fails=0;`)} ${keepAlive} }`)}
${lines(sites.entries(), ([i, site]) => servers(site, i, settings))}
}
`;
  return { ...ticks, 'nginx.conf': config };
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
  unsupported({ protocol, bodyBytesMax, servers: [first, ...others] }) {
    if (protocol !== 'http') return 'TLS or HTTP/2 to the backend';
    if (bodyBytesMax > 0 && bodyBytesMax < 10 ** BODY_DIGITS_MAX) return 'small body limit';
    return others.some(({ source }) => source !== first?.source) ? 'endpoints in several networks' : undefined;
  },
  render,
};
