import { readOrEmpty } from './read-or-empty.ts';

/** Bit numbers from capabilities(7). */
const capabilityBits = { NET_BIND_SERVICE: 10n, NET_ADMIN: 12n, SYS_ADMIN: 21n, SYS_RESOURCE: 24n } as const;
const PORT_START_SYSCTL = 'net.ipv4.ip_unprivileged_port_start';
/** The fixed value of kernels that lack the sysctl. */
const DEFAULT_PORT_START = 1024;

/** Whether the Linux capability is in this process's effective set. */
export function hasCapability(name: keyof typeof capabilityBits): boolean {
  const effective = /^CapEff:\s+([\da-f]+)$/mu.exec(readOrEmpty('/proc/self/status'))?.[1] ?? '0';
  return ((BigInt(`0x${effective}`) >> capabilityBits[name]) & 1n) === 1n;
}

/** The lowest port that this process may bind; 0 if it may bind any. */
export function lowestBindablePort(): number {
  if (hasCapability('NET_BIND_SERVICE')) return 0;
  return Number(readOrEmpty(`/proc/sys/${PORT_START_SYSCTL.replaceAll('.', '/')}`) || DEFAULT_PORT_START);
}

/** The command that lets every user of the machine bind `port` and above, until the next reboot. */
export function allowPortCommand(port: number): string {
  return `sudo sysctl -w ${PORT_START_SYSCTL}=${port}`;
}
