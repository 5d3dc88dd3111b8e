// What `naru status` says.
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
