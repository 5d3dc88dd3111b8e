import { isIPv4, isIPv6, SocketAddress } from 'node:net';
import type { HostPort } from '@naru/component';

/** A TCP server outside the cluster that a stand-in may connect to. */
export interface OutsideService {
  /** As the user wrote it. */
  readonly text: string;
  /** The address that the operator connects to. */
  readonly alias: HostPort;
  /** The server's address, as the host sees it. */
  readonly target: HostPort;
}

/** Completes "must be …". */
export const OUTSIDE_SERVICE_SYNTAX =
  'HOST:PORT or ALIAS:PORT=HOST:PORT, such as localhost:8200 or vault.example.com:443=localhost:8200';

const PORT_MAX = 65_535;
const WILDCARD_HOSTS: readonly string[] = ['0.0.0.0', '::'];

/** The last label is not a number, so that a mistyped IPv4 address is not taken for a name. */
const isName = (text: string): boolean => /^(?:[\w-]+\.)*(?!\d+$)[\w-]+$/u.test(text);

function parseHost(text: string): string | undefined {
  if (isIPv4(text) || isName(text)) return text;
  const [, address = ''] = /^\[([\da-f:]+)\]$/u.exec(text) ?? [];
  return isIPv6(address) ? new SocketAddress({ address, family: 'ipv6' }).address : undefined;
}

function parseAddress(text: string): HostPort | undefined {
  const [, hostText = '', digits] = /^(.+):([1-9]\d*)$/u.exec(text.toLowerCase()) ?? [];
  const [host, port] = [parseHost(hostText), Number(digits)];
  return host === undefined || WILDCARD_HOSTS.includes(host) || port > PORT_MAX ? undefined : { host, port };
}

/** Parses `[ALIAS:PORT=]HOST:PORT`. @returns undefined if it is invalid */
export function parseOutsideService(text: string): OutsideService | undefined {
  const addresses = text.split('=').map(parseAddress);
  const [alias, target] = [addresses[0], addresses.at(-1)];
  return alias === undefined || target === undefined || addresses.length > 2 ? undefined : { text, alias, target };
}
