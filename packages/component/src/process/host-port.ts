import { invalidArgument } from './flags.ts';

export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/** Matches a host without a port: a name, an IPv4 address, or an IPv6 address without brackets. */
const hostAlone = /^(?:[^:[\]]+|[\da-f]*:[\da-f]*:[\da-f:.]*)$/iu;

/**
 * Parses a `HOST:PORT` flag value. An IPv6 host must be in brackets, and an empty host means all addresses. The port is optional
 * if `defaultPort` is given.
 * @throws UsageError
 */
export function parseHostPort(flag: string, text: string, options: { readonly defaultPort?: number } = {}): HostPort {
  const { defaultPort } = options;
  if (defaultPort !== undefined && hostAlone.test(text)) return { host: text, port: defaultPort };
  const [, inBrackets, host, digits] = /^(?:\[([^\]]+)\]|([^:]*)):(\d+)$/u.exec(text) ?? [];
  const port = Number(digits);
  if (digits === undefined || port > 65_535) {
    const wanted = defaultPort === undefined ? 'HOST:PORT' : 'HOST or HOST:PORT';
    throw invalidArgument(flag, text, `must be ${wanted}`);
  }
  return { host: inBrackets ?? (host === undefined || host === '' ? '0.0.0.0' : host), port };
}

/** Formats `HOST:PORT`, with brackets around an IPv6 address. */
export function formatHostPort({ host, port }: HostPort): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}
