import { formatIp, parseCidr, parseIp, type Cidr } from '@naru/api';
import { invalidArgument } from './flags.ts';
import { parseHostPort, type HostPort } from './host-port.ts';

/** Parses a `HOST:PORT` flag whose empty value disables the listener. @throws UsageError */
export function parseBindAddress<F extends string>(
  values: Readonly<Record<NoInfer<F>, string>>,
  flag: F,
): HostPort | undefined {
  return values[flag] === '' ? undefined : parseHostPort(flag, values[flag]);
}

/** @throws UsageError */
export function parseCidrFlag(flag: string, text: string): Cidr {
  const cidr = parseCidr(text);
  if (cidr === undefined) throw invalidArgument(flag, text, 'must be a CIDR');
  return cidr;
}

/** @returns the address in canonical form @throws UsageError */
export function parseIpFlag(flag: string, text: string): string {
  const ip = parseIp(text);
  if (ip === undefined) throw invalidArgument(flag, text, 'must be an IP address');
  return formatIp(ip);
}
