/** The ports and the privileges of a cluster's container, as flags of `docker create`. Pure. */
import { invalidArgument, type UsageError } from '@naru/component';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { addressBlockOf } from '../../spec/container-network.ts';
import { ANY_ADDRESS, portOffsets } from '../../spec/ports.ts';
import type { LaunchOptions } from './cluster-record.ts';

/** Where the cluster's volume is mounted. */
export const VOLUME_DIR = '/naru';
/** The data directory of naru in the container. */
export const INNER_DATA_DIR = `${VOLUME_DIR}/cluster`;
export const CACHE_DIR = `${VOLUME_DIR}/cache`;
/** The container's root directory, which scripts/prepare-container.sh moves into the volume. */
export const HOST_ROOT = `${VOLUME_DIR}/host-root`;
/** Labels the container, the volume and the network with the data directory. */
export const DATA_DIR_LABEL = 'naru.dev/data-dir';

const FIRST_NODE_PORT = 30_080;
const DEFAULT_NODE_PORT_COUNT = 10;
/** The engine starts a process for each published port and protocol. */
const NODE_PORT_COUNT_MAX = 200;
const PORT_MAX = 65_535;

/** The same as for the nodes of docker-compose.yml, which explains why they are listed. */
export const capabilities: readonly string[] = `
  AUDIT_CONTROL AUDIT_READ BLOCK_SUSPEND DAC_READ_SEARCH IPC_LOCK IPC_OWNER LEASE LINUX_IMMUTABLE MAC_ADMIN MAC_OVERRIDE
  NET_ADMIN NET_BROADCAST SYSLOG SYS_ADMIN SYS_BOOT SYS_MODULE SYS_NICE SYS_PACCT SYS_PTRACE SYS_RAWIO SYS_TIME
  SYS_TTY_CONFIG WAKE_ALARM`
  .trim()
  .split(/\s+/u);

export const privilegeFlags: readonly string[] = [
  ...capabilities.map((each) => `--cap-add=${each}`),
  ...['seccomp=unconfined', 'apparmor=unconfined', 'systempaths=unconfined', 'label=disable'].map(
    (each) => `--security-opt=${each}`,
  ),
  '--device-cgroup-rule=a *:* rwm',
  '--cgroupns=private',
  '--volume=/lib/modules:/lib/modules:ro',
];

/** Clusters that can share a host get different ranges. */
export function defaultNodePorts(portBase: number): string {
  const first = FIRST_NODE_PORT + DEFAULT_NODE_PORT_COUNT * addressBlockOf(portBase);
  return `${first}-${first + DEFAULT_NODE_PORT_COUNT - 1}`;
}

/** @throws UsageError unless the NodePorts are a range of limited size, apart from the cluster's own ports */
export function checkNodePorts({ nodePorts, portBase }: Pick<LaunchOptions, 'nodePorts' | 'portBase'>): void {
  const invalid = (problem: string): UsageError => invalidArgument('node-ports', nodePorts, problem);
  const [first, last] = (/^([1-9]\d*)-([1-9]\d*)$/u.exec(nodePorts) ?? []).slice(1).map(Number);
  if (first === undefined || last === undefined || first > last || last > PORT_MAX)
    throw invalid('must be FIRST-LAST, as in 30000-30019');
  if (last - first >= NODE_PORT_COUNT_MAX) throw invalid(`must have at most ${NODE_PORT_COUNT_MAX} ports`);
  if (first <= portBase + portOffsets.last && last >= portBase)
    throw invalid(`overlaps the ports of --port-base ${portBase}`);
}

/** Each port has the same number on the host as in the container, so that URLs from inside are valid outside. */
export function publishFlags({ portBase, nodePorts, listen }: LaunchOptions): readonly string[] {
  const addresses = listen === ANY_ADDRESS ? [listen] : [...new Set([LOOPBACK, listen ?? LOOPBACK])];
  const publish = (address: string, ports: number | string, protocol = 'tcp'): string =>
    `--publish=${address}:${ports}:${ports}/${protocol}`;
  const { apiserver, ingressHttp, ingressHttps, dashboard, monitoring } = portOffsets;
  return [
    publish(LOOPBACK, portBase + dashboard),
    ...addresses.flatMap((address) => [
      ...[apiserver, ingressHttp, ingressHttps, monitoring].map((offset) => publish(address, portBase + offset)),
      ...['tcp', 'udp'].map((protocol) => publish(address, nodePorts, protocol)),
    ]),
  ];
}
