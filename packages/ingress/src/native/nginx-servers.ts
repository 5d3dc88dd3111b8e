/** nginx's server blocks: the hosts, paths and certificates of a site. Pure. */
import { crc32 } from 'node:zlib';
import { formatHostPort } from '@naru/component';
import { WRITE_SOCKET, type Settings } from './dialect.ts';
import {
  FOREVER_MS,
  wildcardPattern,
  type NativeHost,
  type NativePath,
  type NativeSite,
  type Upstream,
} from './plan.ts';
import { block, joined } from './syntax.ts';

/**
 * The hosts of a site that get a server block of their own, and the certificates that are loaded in advance. Both slow every reload.
 * Further hosts share blocks and look up their upstreams by name, and further certificates are read at each handshake.
 */
export const OWN_SERVERS_MAX = 50;
/** Each path of a shared block needs a variable. */
const SHARED_PATHS_MAX = 16;

/** nginx compares a variable with each upstream's name in turn, which is faster if they begin differently. */
export const upstreamName = ({ name }: Upstream): string => `${crc32(name).toString(36).slice(-2)}_${name}`;
const nameOf = ({ name }: NativeHost): string => (name.startsWith('*') ? `"~^${wildcardPattern(name)}$"` : `"${name}"`);

/** The dot keeps a name from being read as a keyword of a map. */
const mapKeyOf = ({ name }: NativeHost): string =>
  name.startsWith('*') ? `"~*^${wildcardPattern(name)}[.]$"` : `"${name}."`;

/** Only an error page leads to a named location, and keeps the method, the target and the body. */
export const RELAY_STATUS = 418;
export const RELAY = `return ${RELAY_STATUS};`;

function location({ path, isExact, upstream }: NativePath, variable?: string): string {
  const head = `location ${isExact ? '= ' : ''}"${path}"`;
  const [server] = upstream?.servers ?? [];
  if (upstream === undefined || server === undefined) return block(head, RELAY);
  const name = variable ?? upstreamName(upstream);
  const module = upstream.protocol === 'h2c' ? 'grpc' : 'proxy';
  // The gRPC module cannot change a request's method.
  const write =
    module === 'grpc'
      ? [RELAY]
      : [`set $write "$request_method ${name} $source";`, 'set $source "";', `proxy_pass http://unix:${WRITE_SOCKET};`];
  return block(
    head,
    module === 'grpc' ? [`grpc_pass ${name};`, `client_body_timeout ${FOREVER_MS}ms;`] : `proxy_pass http://${name};`,
    server.source !== undefined && [`set $source ${server.source};`, `${module}_bind $source;`],
    upstream.bodyBytesMax > 0 && `client_max_body_size ${upstream.bodyBytesMax};`,
    `${module}_connect_timeout ${upstream.connectTimeoutMs}ms;`,
    `${module}_send_timeout ${upstream.sendTimeoutMs}ms;`,
    ['read_timeout', 'next_upstream_timeout'].map((each) => `${module}_${each} ${upstream.readTimeoutMs}ms;`),
    block('if ($is_repeated_write)', write),
  );
}

function listens(
  { addresses, isEncrypted }: NativeSite,
  { servesPlainHttp2, reusePort }: Settings,
  { name }: NativeHost,
): string[] {
  return addresses.map((address) => {
    const options = [
      'default_server',
      isEncrypted && (servesPlainHttp2 ? 'ssl' : 'ssl http2'),
      reusePort && 'reuseport',
      address.host === '::' && 'ipv6only=off',
    ];
    return `listen ${[formatHostPort(address), ...(name === '' ? options : [])].filter(Boolean).join(' ')};`;
  });
}

/** The server blocks of the site with index `i`, after the maps that they use. */
export function serverBlocks(site: NativeSite, i: number, settings: Settings): string[] {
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
  const bodyOf = (host: NativeHost): string => {
    const isDefault = host.name === '';
    const file = isDefault && isLazy ? `$certificate_${i}` : fileOf(host);
    return joined(
      listens(site, settings, host),
      isEncrypted && (isDefault || preloaded.has(host)) && [`ssl_certificate ${file};`, `ssl_certificate_key ${file};`],
      'include server.conf;',
      host.paths.length > 1 && block('if ($is_ambiguous_path)', RELAY),
      host.paths.length === 0 && location({ path: '/', isExact: false, upstream: undefined }),
      host.paths.map((each, path) => location(each, shared.has(host) ? variableOf(path) : undefined)),
    );
  };
  const certificates = (): string =>
    block(
      `map $ssl_server_name. $certificate_${i}`,
      hosts.map((each) => `${mapKeyOf(each)} ${fileOf(each)};`),
      `default ${fallback};`,
    );
  const entries = [...shared].flatMap((host) =>
    host.paths.flatMap(({ upstream }, path) =>
      upstream === undefined ? [] : [{ path, line: `${mapKeyOf(host)} ${upstreamName(upstream)};` }],
    ),
  );
  const upstreams = [...Map.groupBy(entries, ({ path }) => path)].map(([path, own]) =>
    block(
      `map $host. ${variableOf(path)}`,
      own.map(({ line }) => line),
    ),
  );
  const servers = [...Map.groupBy(hosts, (host) => (shared.has(host) ? bodyOf(host) : host))].map(([key, own]) =>
    block(
      'server',
      own.map((each) => `server_name ${nameOf(each)};`),
      typeof key === 'string' ? key : bodyOf(key),
    ),
  );
  return [...(isLazy ? [certificates()] : []), ...upstreams, ...servers];
}
