import { residentKiB } from '../../host/processes/process-table.ts';
import type { Machine } from '../../machine/machine.ts';
import { storeMembersOf } from '../../store/cluster-access.ts';
import type { StoreStatus } from '../../store/store-status.ts';
import type { ProcessStatus } from '../processes/managed-process.ts';
import type { ClusterStatus } from '../supervisor.ts';
import type { ProcessSource, Row } from './findings.ts';
import { storeColumn } from './store-state.ts';

async function supervisedRows(
  processes: readonly ProcessStatus[],
  machine: Machine,
  members: readonly StoreStatus[],
): Promise<readonly Row[]> {
  const local = processes.map(async (own): Promise<Row> => {
    // Components that share a process show its memory once.
    const isFirst = processes.find(({ pid }) => pid === own.pid) === own;
    const kib = own.pid !== undefined && isFirst ? await residentKiB(own.pid) : undefined;
    return { ...own, memory: kib === undefined ? undefined : `${(kib / 1024).toFixed(0)} MiB` };
  });
  const role = machine.hasControlPlane && machine.etcd !== undefined ? 'etcd' : 'kv';
  const external = (machine.hasControlPlane ? storeMembersOf(machine) : [])
    .filter(({ name }) => !processes.some((each) => each.name === name))
    .map(({ name }) => ({ name, role, state: storeColumn(members, name) === '' ? 'unavailable' : 'running' }));
  return [...external, ...(await Promise.all(local))];
}

/** The processes of a supervisor, and the store members of other machines. */
export const supervisedSource = (machine: Machine, supervisor: ClusterStatus): ProcessSource => ({
  supervisor,
  rows: async (members) => await supervisedRows(supervisor.processes, machine, members),
});
