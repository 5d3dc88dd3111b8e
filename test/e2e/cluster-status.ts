// Parses the output of `naru status` and `naru member list`.
import { eventually, type ProcessCluster } from '@naru/testkit';

interface Member {
  readonly name: string;
  readonly pid: string;
  readonly state: string;
  readonly store: string;
}

export async function processes(cluster: ProcessCluster): Promise<Member[]> {
  const [, ...rows] = (await cluster.naru('status')).trimEnd().split('\n');
  return rows.map((row) => {
    const [name = '', , pid = '', state = '', , , ...store] = row.split(/ {2,}/u);
    return { name, pid, state, store: store.join(' ') };
  });
}

export async function allRunning(cluster: ProcessCluster): Promise<void> {
  await eventually(async () => {
    const down = (await processes(cluster)).filter(({ state }) => state !== 'running');
    if (down.length > 0) throw new Error(`not running: ${down.map(({ name }) => name).join(', ')}`);
  });
}

/** Waits until `naru status` shows a leader of the store. @returns its name */
export async function leaderOf(cluster: ProcessCluster): Promise<string> {
  return await eventually(
    async () => (await processes(cluster)).find(({ store }) => store.startsWith('leader'))?.name ?? false,
  );
}

export interface StoreMember {
  readonly name: string;
  readonly id: string;
  readonly role: string;
  readonly state: string;
  readonly revision: string | undefined;
}

/** The rows of `naru member list`. */
export function parseMemberList(output: string): StoreMember[] {
  const [, ...rows] = output.trimEnd().split('\n');
  return rows.map((row) => {
    const [name = '', id = '', role = '', , state = ''] = row.split(/ {2,}/u);
    return { name, id, role, state, revision: /revision (\d+)/u.exec(state)?.[1] };
  });
}

export async function storeMembers(cluster: Pick<ProcessCluster, 'naru'>): Promise<StoreMember[]> {
  return parseMemberList(await cluster.naru('member', 'list'));
}

/** Waits until every member of the store is a voter and answers. */
export async function wholeStore(cluster: Pick<ProcessCluster, 'naru'>): Promise<StoreMember[]> {
  return await eventually(
    async () => {
      const members = await storeMembers(cluster);
      if (members.some(({ role, revision }) => role !== 'voter' || revision === undefined))
        throw new Error(JSON.stringify(members));
      return members;
    },
    { deadlineMs: 120_000 },
  );
}
