import { UsageError } from './flags.ts';

export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/** A host alone: a name, an IPv4 address, or an IPv6 address without brackets. */
const hostAlone = /^(?:[^:[\]]+|[\da-f]*:[\da-f]*:[\da-f:.]*)$/iu;

/**
 * The value `HOST:PORT` of a flag; an IPv6 host is in brackets, and none means all addresses. With a `defaultPort` the host alone
 * will do. @throws UsageError
 */
export function parseHostPort(flag: string, text: string, options: { readonly defaultPort?: number } = {}): HostPort {
  const { defaultPort } = options;
  if (defaultPort !== undefined && hostAlone.test(text)) return { host: text, port: defaultPort };
  const [, inBrackets, host, digits] = /^(?:\[([^\]]+)\]|([^:]*)):(\d+)$/u.exec(text) ?? [];
  const port = Number(digits);
  if (digits === undefined || port > 65_535) {
    const wanted = defaultPort === undefined ? 'HOST:PORT' : 'HOST or HOST:PORT';
    throw new UsageError(`invalid argument ${JSON.stringify(text)} for "--${flag}" flag: must be ${wanted}`);
  }
  return { host: inBrackets ?? (host === undefined || host === '' ? '0.0.0.0' : host), port };
}

/** `HOST:PORT`, an IPv6 address in brackets. */
export function formatHostPort({ host, port }: HostPort): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}
