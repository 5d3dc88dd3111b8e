/** The cells of a pod: upstream's printPod (pkg/printers/internalversion/printers.go). */
import { summarizePodStatus, type Pod, type PodStatusSummary, type Stored } from '@naru/api';
import type { TableColumn, TableConvertor } from '../strategy.ts';
import { orNone } from './cells.ts';
import { ageOf, Elapsed } from './duration.ts';

function formatRestarts({ restarts, lastRestart }: PodStatusSummary): string | Elapsed {
  return restarts !== 0 && lastRestart !== 0
    ? new Elapsed(lastRestart, { before: `${restarts} (`, after: ' ago)' })
    : String(restarts);
}

function readinessGates({ spec, status }: Pod): string {
  const gates = spec?.readinessGates ?? [];
  if (gates.length === 0) return '<none>';
  const types = new Set(status?.conditions?.filter((each) => each.status === 'True').map(({ type }) => type));
  const met = gates.filter(({ conditionType }) => types.has(conditionType));
  return `${met.length}/${gates.length}`;
}

const header = (name: string, priority = 0): TableColumn => ({
  name,
  type: 'string',
  format: name === 'Name' ? 'name' : '',
  description: '',
  priority,
});

const columns: readonly TableColumn[] = [
  header('Name'),
  header('Ready'),
  header('Status'),
  header('Restarts'),
  header('Age'),
  header('IP', 1),
  header('Node', 1),
  header('Nominated Node', 1),
  header('Readiness Gates', 1),
];

export const podTable: TableConvertor = {
  columns,
  cells(object) {
    const pod = object as Stored<Pod>;
    const { metadata, spec, status } = pod;
    const summary = summarizePodStatus(pod);
    return [
      metadata.name,
      `${summary.ready}/${summary.total}`,
      summary.reason,
      formatRestarts(summary),
      ageOf(metadata.creationTimestamp),
      orNone(status?.podIPs?.[0]?.ip ?? status?.podIP),
      orNone(spec?.nodeName),
      orNone(status?.nominatedNodeName),
      readinessGates(pod),
    ];
  },
};
