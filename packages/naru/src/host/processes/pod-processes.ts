/** Finds process pods without the kubelet's records, which are lost with a deleted data directory. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { otherProcesses, readProcessFile } from '@naru/node/processes';
import { killAndWait, sharesMounts, type ProcessRecord } from './process-table.ts';

/** The kubelet gives each container, and its shim, a variable with the container's directory. The inner group is the data directory. */
const MARK = /\0NARU_(?:SHIM|ROOT)=(([^\0]*)\/[^/\0]+\/runtime\/containers\/[\da-f]{64})/u;
/** A process may fork between a scan and its death. */
const SCANS_MAX = 10;

/** The processes of a data directory's containers. Each is named for its container's directory. */
export function findPodProcesses(dataDir: string): readonly ProcessRecord[] {
  const found = new Map<number, ProcessRecord>();
  // Oldest first: a program that has replaced its environment is known by its parent or its session leader.
  for (const { pid, parent, session, startTicks } of otherProcesses()) {
    const [, marked, owner] = MARK.exec(`\0${readProcessFile(pid, 'environ')}`) ?? [];
    const name = owner === dataDir && sharesMounts(pid) ? marked : (found.get(parent) ?? found.get(session))?.name;
    if (name !== undefined) found.set(pid, { name, pid, startTime: String(startTicks) });
  }
  return [...found.values()];
}

/** `unrecorded` spares the containers that a kubelet can still adopt or stop. @returns whether there were any to kill */
export async function killPodProcesses(dataDir: string, which: 'all' | 'unrecorded'): Promise<boolean> {
  const isChosen = ({ name }: ProcessRecord): boolean => which === 'all' || !existsSync(join(name, 'container.json'));
  for (let scans = 0; scans < SCANS_MAX; scans++)
    if ((await killAndWait(findPodProcesses(dataDir).filter(isChosen))).length === 0) return scans > 0;
  return true;
}
