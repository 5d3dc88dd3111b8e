/** Ends the supervisor of a release without a handover, and leaves its processes running. */
import { readFile } from 'node:fs/promises';
import { runProgram } from '@naru/node';
import { killAndWait, processStartTime } from '../process/process-table.ts';

/**
 * The systemd service that runs this supervisor as its main program, directly or through a wrapper such as npx. systemd would kill
 * the unit's other processes when the supervisor exits.
 */
export async function serviceOf(pid: number): Promise<string | undefined> {
  const cgroups = await readFile(`/proc/${pid}/cgroup`, 'utf8').catch(() => '');
  const [, path = '', unit] = /^\d+:(?:name=systemd)?:(.*)\/([^/]+\.service)$/mu.exec(cgroups) ?? [];
  if (unit === undefined) return undefined;
  const show = [...(path.includes('/user@') ? ['--user'] : []), 'show', '--property=MainPID', '--value', unit];
  const main = (await runProgram('systemctl', show).catch(() => undefined))?.stdout.trim() ?? '0';
  const command = await readFile(`/proc/${main}/cmdline`, 'utf8').catch(() => '');
  return main === String(pid) || /naru\S{0,4096}[\0 ](?:up|join)\b/u.test(command) ? unit : undefined;
}

/** Uses SIGKILL, because any other way to end that supervisor stops the pods. */
export async function killSupervisor(pid: number): Promise<void> {
  const startTime = await processStartTime(pid);
  if (startTime !== undefined) await killAndWait([{ name: 'supervisor', pid, startTime }]);
}
