/** The listening sockets of a network namespace, from /proc. See proc_net(5). */
import { readdir, readFile, readlink } from 'node:fs/promises';
import { formatIp } from '@naru/api';

export interface ListeningSocket {
  /** An IPv4-mapped address is given as IPv4. */
  readonly address: string;
  readonly port: number;
  readonly inode: string;
}

/** TCP_LISTEN, and TCP_CLOSE, which is the state of an unconnected UDP socket. */
const listeningState = { tcp: '0A', udp: '07' } as const;

/** The kernel prints an address as 32-bit words, which are little-endian on all supported machines. */
function addressOf(words: string): string {
  const hex = Buffer.from(words, 'hex')
    .swap32()
    .toString('hex')
    .replace(/^0{20}ffff/u, '');
  return formatIp({ family: hex.length === 8 ? 4 : 6, number: BigInt(`0x${hex}`) });
}

/** The sockets of all processes in the network namespace of `pid`. Empty if that process has exited. */
export async function listeningSockets(pid: number, protocol: 'tcp' | 'udp'): Promise<readonly ListeningSocket[]> {
  const read = async (name: string): Promise<string> =>
    await readFile(`/proc/${pid}/net/${name}`, 'latin1').catch(() => '');
  const tables = await Promise.all([read(protocol), read(`${protocol}6`)]);
  return tables
    .join('')
    .split('\n')
    .flatMap((line) => {
      const fields = line.trim().split(/ +/u);
      if (fields[3] !== listeningState[protocol]) return [];
      const [host = '', port = ''] = (fields[1] ?? '').split(':');
      return [{ address: addressOf(host), port: Number.parseInt(port, 16), inode: fields[9] ?? '' }];
    });
}

/** The inodes of the sockets that a process has open. Empty if it has exited or may not be inspected. */
export async function socketInodesOf(pid: number): Promise<ReadonlySet<string>> {
  const descriptors = await readdir(`/proc/${pid}/fd`).catch(() => []);
  const links = await Promise.all(
    descriptors.map(async (each) => await readlink(`/proc/${pid}/fd/${each}`).catch(() => '')),
  );
  return new Set(links.flatMap((each) => /^socket:\[(\d+)\]$/u.exec(each)?.[1] ?? []));
}
