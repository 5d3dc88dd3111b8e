/** The Kubernetes URL, IP address and CIDR libraries. */
import type { Environment } from '@marcbachmann/cel-js';
import {
  cidrContains,
  cidrCovers,
  formatCidr,
  formatIp,
  maskedCidr,
  parseCidr,
  parseIp,
  succeeds,
  type Cidr,
  type IpAddress,
} from '@naru/api';
import { registerSpace, type FunctionSpace } from './function-space.ts';

class IpValue {
  readonly ip: IpAddress;
  constructor(ip: IpAddress) {
    this.ip = ip;
  }
}

class CidrValue {
  readonly cidr: Cidr;
  constructor(cidr: Cidr) {
    this.cidr = cidr;
  }
}

/** False for an IPv4-mapped IPv6 address, which upstream rejects. */
const isPlain = ({ family, number }: IpAddress): boolean => family === 4 || number >> 32n !== 0xffffn;

function ipOf(text: string): IpValue {
  const ip = parseIp(text);
  if (ip === undefined || !isPlain(ip))
    throw new Error(`IP Address ${JSON.stringify(text)} parse error during conversion from string`);
  return new IpValue(ip);
}

function cidrOf(text: string): CidrValue {
  const cidr = parseCidr(text);
  if (cidr === undefined || !isPlain(cidr))
    throw new Error(`network address parse error during conversion from string: ${text}`);
  return new CidrValue(cidr);
}

class UrlValue {
  readonly url: URL;
  readonly isAbsolute: boolean;

  constructor(text: string) {
    this.isAbsolute = /^[a-z][a-z0-9+.-]*:/iu.test(text);
    if (!this.isAbsolute && !text.startsWith('/'))
      throw new Error(
        `URL parse error during conversion from string: parse ${JSON.stringify(text)}: invalid URI for request`,
      );
    this.url = new URL(text, 'relative://');
  }
}

const rangesOf = (...texts: readonly string[]): readonly Cidr[] =>
  texts.map(parseCidr).filter((each) => each !== undefined);
const isIn = ({ ip }: IpValue, ranges: readonly Cidr[]): boolean => ranges.some((range) => cidrContains(range, ip));

const loopback = rangesOf('127.0.0.0/8', '::1/128');
const unspecified = rangesOf('0.0.0.0/32', '::/128');
const linkLocalUnicast = rangesOf('169.254.0.0/16', 'fe80::/10');
const linkLocalMulticast = rangesOf('224.0.0.0/24', 'ff02::/16');
const notGlobal = [
  ...loopback,
  ...unspecified,
  ...linkLocalUnicast,
  ...rangesOf('224.0.0.0/4', 'ff00::/8', '255.255.255.255/32'),
];

export function registerNetworkFunctions(environment: Environment): void {
  environment
    .registerType('net.IP', { ctor: IpValue, fields: {} })
    .registerType('net.CIDR', { ctor: CidrValue, fields: {} })
    .registerType('kubernetes.URL', { ctor: UrlValue, fields: {} });
  registerSpace(environment, 'ip', 'kubernetes.IPFunctions');
  registerAddresses(environment);
  registerUrls(environment);
}

function registerAddresses(environment: Environment): void {
  environment
    .registerFunction('ip(string): net.IP', ipOf)
    .registerFunction('isIP(string): bool', (text: string) => succeeds(() => ipOf(text)))
    .registerFunction(
      'kubernetes.IPFunctions.isCanonical(string): bool',
      (_space: FunctionSpace, text: string) => formatIp(ipOf(text).ip) === text,
    )
    .registerFunction('string(net.IP): string', ({ ip }: IpValue) => formatIp(ip))
    .registerFunction('net.IP.family(): int', ({ ip }: IpValue) => BigInt(ip.family))
    .registerFunction('net.IP.isUnspecified(): bool', (ip: IpValue) => isIn(ip, unspecified))
    .registerFunction('net.IP.isLoopback(): bool', (ip: IpValue) => isIn(ip, loopback))
    .registerFunction('net.IP.isLinkLocalMulticast(): bool', (ip: IpValue) => isIn(ip, linkLocalMulticast))
    .registerFunction('net.IP.isLinkLocalUnicast(): bool', (ip: IpValue) => isIn(ip, linkLocalUnicast))
    .registerFunction('net.IP.isGlobalUnicast(): bool', (ip: IpValue) => !isIn(ip, notGlobal))
    .registerOperator('net.IP == net.IP', (a: IpValue, b: IpValue) => formatIp(a.ip) === formatIp(b.ip))
    .registerFunction('cidr(string): net.CIDR', cidrOf)
    .registerFunction('isCIDR(string): bool', (text: string) => succeeds(() => cidrOf(text)))
    .registerFunction('string(net.CIDR): string', ({ cidr }: CidrValue) => formatCidr(cidr))
    .registerFunction('net.CIDR.ip(): net.IP', ({ cidr }: CidrValue) => new IpValue(cidr))
    .registerFunction('net.CIDR.prefixLength(): int', ({ cidr }: CidrValue) => BigInt(cidr.prefixLength))
    .registerFunction('net.CIDR.masked(): net.CIDR', ({ cidr }: CidrValue) => new CidrValue(maskedCidr(cidr)))
    .registerFunction('net.CIDR.containsIP(string): bool', ({ cidr }: CidrValue, text: string) =>
      cidrContains(cidr, ipOf(text).ip),
    )
    .registerFunction('net.CIDR.containsIP(net.IP): bool', ({ cidr }: CidrValue, { ip }: IpValue) =>
      cidrContains(cidr, ip),
    )
    .registerFunction('net.CIDR.containsCIDR(string): bool', ({ cidr }: CidrValue, text: string) =>
      cidrCovers(cidr, cidrOf(text).cidr),
    )
    .registerFunction('net.CIDR.containsCIDR(net.CIDR): bool', (outer: CidrValue, inner: CidrValue) =>
      cidrCovers(outer.cidr, inner.cidr),
    )
    .registerOperator(
      'net.CIDR == net.CIDR',
      (a: CidrValue, b: CidrValue) => formatCidr(a.cidr) === formatCidr(b.cidr),
    );
}

function registerUrls(environment: Environment): void {
  const part =
    (read: (url: URL) => unknown) =>
    ({ url, isAbsolute }: UrlValue): unknown =>
      isAbsolute ? read(url) : '';
  environment
    .registerFunction('url(string): kubernetes.URL', (text: string) => new UrlValue(text))
    .registerFunction('isURL(string): bool', (text: string) => succeeds(() => new UrlValue(text)))
    .registerFunction(
      'kubernetes.URL.getScheme(): string',
      part((url) => url.protocol.replace(/:$/u, '')),
    )
    .registerFunction(
      'kubernetes.URL.getHost(): string',
      part((url) => url.host),
    )
    .registerFunction(
      'kubernetes.URL.getHostname(): string',
      part((url) => url.hostname.replaceAll(/^\[|\]$/gu, '')),
    )
    .registerFunction(
      'kubernetes.URL.getPort(): string',
      part((url) => url.port),
    )
    .registerFunction('kubernetes.URL.getEscapedPath(): string', ({ url }: UrlValue) => url.pathname)
    .registerFunction('kubernetes.URL.getQuery(): map<string, list<string>>', ({ url }: UrlValue) => {
      const query: Record<string, string[]> = {};
      for (const [name, value] of url.searchParams) (query[name] ??= []).push(value);
      return query;
    })
    .registerOperator('kubernetes.URL == kubernetes.URL', (a: UrlValue, b: UrlValue) => a.url.href === b.url.href);
}
