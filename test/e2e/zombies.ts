import { readdir, readFile } from 'node:fs/promises';

/** The PIDs of the children that have exited, and that `parent` has not reaped. */
export async function zombiesOf(parent: number): Promise<readonly string[]> {
  const zombies: string[] = [];
  for (const pid of (await readdir('/proc')).filter((each) => /^\d+$/u.test(each))) {
    const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
    if (status.includes('\nState:\tZ') && status.includes(`\nPPid:\t${parent}\n`)) zombies.push(pid);
  }
  return zombies;
}
