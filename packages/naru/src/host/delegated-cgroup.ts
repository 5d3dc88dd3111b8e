/** Finds the cgroup in which a cluster without root can enforce limits. */
import { existsSync } from 'node:fs';
import { access, constants, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { runProgram } from '@naru/node';

/** A new scope of the user's systemd instance, the current cgroup, or none, and so no resource limits. */
export type CgroupSource = 'systemd' | 'current' | 'none';

/** The cgroup controllers that resource limits need. */
export const requiredControllers = ['cpu', 'memory', 'pids'] as const;
export const CGROUP_ROOT = '/sys/fs/cgroup';
const DELEGATE_FILE = '/etc/systemd/system/user@.service.d/delegate.conf';
const SYSTEMD_TIMEOUT_MS = 30_000;

/** Runs the command that follows in a new scope, whose cgroup the user's systemd instance delegates to it. */
export const inDelegatedScope = ['systemd-run', '--user', '--scope', '--quiet', '--property=Delegate=yes'] as const;

const hasCgroupV2 = (): boolean => existsSync(join(CGROUP_ROOT, 'cgroup.controllers'));

/** Whether the user may create cgroups with limits below this cgroup v2. */
async function isDelegated(cgroup: string): Promise<boolean> {
  const dir = join(CGROUP_ROOT, cgroup);
  try {
    for (const each of ['.', 'cgroup.procs', 'cgroup.subtree_control']) await access(join(dir, each), constants.W_OK);
    const available = (await readFile(join(dir, 'cgroup.controllers'), 'utf8')).trim().split(' ');
    return requiredControllers.every((each) => available.includes(each));
  } catch {
    return false;
  }
}

/** Prefers a new scope: below a user's systemd instance all cgroups are writable, but only delegated ones may be changed. */
export async function findCgroupSource(env: NodeJS.ProcessEnv): Promise<CgroupSource> {
  if (!hasCgroupV2()) return 'none';
  const [program, ...args] = [...inDelegatedScope, 'cat', '/proc/self/cgroup'];
  const scope = await runProgram(program, args, { env, timeoutMs: SYSTEMD_TIMEOUT_MS }).catch(() => undefined);
  const [, manager] = /^0::(.*\/user@\d+\.service)\//mu.exec(scope?.stdout ?? '') ?? [];
  if (manager !== undefined && (await isDelegated(manager))) return 'systemd';
  const [, current] = /^0::(.*)$/mu.exec(await readFile('/proc/self/cgroup', 'utf8')) ?? [];
  return current !== undefined && (await isDelegated(current)) ? 'current' : 'none';
}

/** What the current user needs for pods to have cgroups, with the remedy; undefined if they would have them. */
export async function missingForCgroups(env: NodeJS.ProcessEnv): Promise<string | undefined> {
  if (process.getuid?.() === 0 || (await findCgroupSource(env)) !== 'none') return undefined;
  return hasCgroupV2()
    ? `a delegated cgroup: sudo mkdir -p ${dirname(DELEGATE_FILE)} && ` +
        `printf '[Service]\\nDelegate=${requiredControllers.join(' ')}\\n' | sudo tee ${DELEGATE_FILE}, ` +
        'reboot, and run naru in a login session, not under su or sudo'
    : 'cgroup v2: add systemd.unified_cgroup_hierarchy=1 to the kernel command line, and reboot';
}
