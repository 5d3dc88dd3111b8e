import { formatIp, parseCidr, parseIp, type Cidr } from '@naru/api';
import { UsageError } from './flags.ts';
import { parseHostPort, type HostPort } from './host-port.ts';

/** The error for a flag value that fails validation. */
export function invalidArgument(flag: string, value: string, reason: string): UsageError {
  return new UsageError(`invalid argument ${JSON.stringify(value)} for "--${flag}" flag: ${reason}`);
}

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
