import { networkInterfaces } from 'node:os';
import { readOrEmpty } from './read-or-empty.ts';

/** The preferred IPv4 default route, which the kernel lists first, with the first IPv4 address of its interface. */
export function defaultRoute(): { readonly gateway: string; readonly address: string | undefined } | undefined {
  const rows = readOrEmpty('/proc/net/route')
    .split('\n')
    .map((line) => line.split('\t'));
  const [device, , gateway = ''] = rows.find((row) => row[1] === '00000000' && row[7] === '00000000') ?? [];
  if (device === undefined) return undefined;
  return {
    gateway: Buffer.from(gateway, 'hex').toReversed().join('.'),
    address: networkInterfaces()[device]?.find(({ family }) => family === 'IPv4')?.address,
  };
}
