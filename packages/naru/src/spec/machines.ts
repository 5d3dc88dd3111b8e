/** The machines of a control plane, and the ConfigMap that lists them. Pure. */
import { isIPv4 } from 'node:net';

export const MACHINES = { namespace: 'kube-system', name: 'naru-control-plane' } as const;

export interface ListedMember {
  readonly name: string;
  /** The client port. The peer port is the next one. */
  readonly port: number;
  /** Asks the member's machine to replace it: the member's ID in hexadecimal, or `0` if the store no longer has it. */
  readonly replace?: string | undefined;
}

export interface ListedMachine {
  readonly name: string;
  /** The IPv4 address that identifies the machine. */
  readonly address: string;
  /** The URL of its API server. */
  readonly server: string;
  /** Empty if the cluster uses an external etcd. */
  readonly members: readonly ListedMember[];
}

/** The control plane as one of its machines last saw it. */
export interface MachineList {
  readonly self: ListedMachine;
  readonly others: readonly ListedMachine[];
}

/** The ConfigMap's data: one JSON value for each address. */
export function encodeMachines(machines: readonly ListedMachine[]): Readonly<Record<string, string>> {
  return Object.fromEntries(machines.map(({ address, ...machine }) => [address, JSON.stringify(machine)]));
}

const isMember = (member: Partial<ListedMember> | null): boolean =>
  /^kv-\d+$/u.test(member?.name ?? '') && Number.isInteger(member?.port) && /^[\da-f]+$/u.test(member?.replace ?? '0');

function decodeMachine(address: string, text: string): ListedMachine | undefined {
  try {
    const { name, server, members } = JSON.parse(text) as ListedMachine;
    const isValid = isIPv4(address) && typeof name === 'string' && URL.canParse(server) && members.every(isMember);
    return isValid ? { name, address, server, members } : undefined;
  } catch {
    return undefined;
  }
}

/** @throws Error for an invalid entry, because a partial list would look like the removal of a machine */
export function decodeMachines(data: Readonly<Record<string, string>> = {}): readonly ListedMachine[] {
  return Object.entries(data)
    .map(([address, text]) => {
      const machine = decodeMachine(address, text);
      if (machine === undefined)
        throw new Error(`ConfigMap ${MACHINES.namespace}/${MACHINES.name}: invalid entry ${JSON.stringify(address)}`);
      return machine;
    })
    .toSorted((a, b) => a.address.localeCompare(b.address, 'en', { numeric: true }));
}
