/** The size and the last backup of each volume of the default StorageClass, and the volumes' disks on other machines. */
import {
  backupAnnotations,
  isConditionTrue,
  isFakeNode,
  isLocalVolume,
  type LocalVolumeReport,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
} from '@naru/api';
import { formatBytes, formatTable } from '../base/terminal.ts';
import type { ControlPlane } from '../machine/machine.ts';
import { registeredNodes } from '../spec/process-spec.ts';
import { boundClaims } from './claims.ts';
import { describeDisk } from './disks.ts';
import { abridge, notes, SHOWN_MAX, type Finding } from './finding.ts';
import type { ApiReader } from './health-probe.ts';

interface Observed {
  readonly nodes: readonly Node[];
  readonly volumes: readonly PersistentVolume[];
  /** Whether to list the volumes, for which the kubelets scan them. */
  readonly listsVolumes: boolean;
}

type Claims = ReturnType<typeof boundClaims>;

/** Asks the kubelets that are Ready. One that does not answer, or is too old to, has no report. */
async function readReports(
  { processes, expectsJoinedNodes }: ControlPlane,
  api: ApiReader,
  { nodes, listsVolumes }: Observed,
  claims: Claims,
) {
  const local = new Set(processes.flatMap(registeredNodes));
  const hollow = new Set(processes.flatMap(({ sharedNodes = [] }) => sharedNodes));
  const measured = new Set(listsVolumes ? claims.map(({ node }) => node) : []);
  const reports = nodes.map(async (each) => {
    const { name: node = '' } = each.metadata;
    const isRemote = expectsJoinedNodes && !local.has(node);
    const canAnswer = isConditionTrue(each.status?.conditions, 'Ready') && !isFakeNode(each) && !hollow.has(node);
    if (!canAnswer || !(isRemote || measured.has(node))) return [];
    const path = `api/v1/nodes/${node}/proxy/localVolumes${measured.has(node) ? '?sizes' : ''}`;
    const report = await api.read<Partial<LocalVolumeReport>>(path).catch(() => undefined);
    return { node, disks: (isRemote && report?.disks) || [], sizes: report?.sizes };
  });
  return (await Promise.all(reports)).flat();
}

async function readOptOuts(api: ApiReader): Promise<ReadonlySet<string>> {
  const names = new Set<string>();
  for await (const { metadata } of api.list<PersistentVolumeClaim>('api/v1/persistentvolumeclaims'))
    if (metadata.annotations?.[backupAnnotations.enabled] === 'false')
      names.add(`${metadata.namespace}/${metadata.name}`);
  return names;
}

export async function describeVolumes(
  controlPlane: ControlPlane,
  api: ApiReader,
  observed: Observed,
): Promise<readonly Finding[]> {
  if (controlPlane.nodes.pods === 'simulated') return [];
  const claims = boundClaims(observed.volumes.filter(isLocalVolume));
  const reports = await readReports(controlPlane, api, observed, claims);
  const disks = reports.flatMap((report) => report.disks.map((each) => describeDisk(each, report.node)));
  const sizes = new Map(reports.map((report) => [report.node, report.sizes]));
  const optOuts = claims.length > 0 ? await readOptOuts(api) : undefined;
  const inconsistent: Finding[] = [];
  const rows = claims.map(({ name, node = '', volume: { metadata } }) => {
    const { [backupAnnotations.lastBackup]: time, [backupAnnotations.inconsistency]: reason } =
      metadata.annotations ?? {};
    const isOptedOut = optOuts?.has(name) === true;
    if (reason !== undefined && !isOptedOut) {
      const text = `warning: the last backup of the claim ${name} is not consistent: ${reason}`;
      inconsistent.push({ level: 'warning', text, id: `backup ${name}` });
    }
    const size = sizes.get(node)?.[metadata.name ?? ''] ?? 'size unknown';
    const backup = isOptedOut ? 'opted out of backups' : time === undefined ? 'no backup' : `backed up at ${time}`;
    return typeof size === 'number'
      ? { bytes: size, cells: [name, node, formatBytes(size), backup] }
      : { bytes: -1, cells: [name, node, size, backup] };
  });
  const largest = rows.toSorted((a, b) => b.bytes - a.bytes).slice(0, SHOWN_MAX);
  const unsaved = rows.filter(({ cells }) => cells.at(-1) === 'no backup').length;
  const title =
    largest.length < rows.length ? `the largest of ${rows.length} volumes (${unsaved} without a backup):` : 'volumes:';
  const table = [title, ...formatTable(largest.map(({ cells }) => cells))].join('\n  ');
  return [
    ...abridge(disks, 'disks of other machines'),
    ...(observed.listsVolumes && rows.length > 0 ? notes(table) : []),
    ...abridge(inconsistent, 'inconsistent backups'),
  ];
}
