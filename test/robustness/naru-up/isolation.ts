import { execFileSync, spawn, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmdirSync,
  rmSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Undo } from '../undo.ts';

const UNSHARE = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'] as const;
const CGROUPS = '/sys/fs/cgroup';
/** The environment variable that tells a process that it is isolated. */
const MARK = 'NARU_ROBUSTNESS_ISOLATED';

/** The reason why this machine cannot give a cluster its own network, mount and PID namespaces; undefined if it can. */
export function whyNoIsolation(): string | undefined {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'namespaces need Linux and root';
  const script = `ip link set lo up && mount -t cgroup2 none ${CGROUPS} && nft list ruleset`;
  const { status, stderr } = spawnSync('unshare', [...UNSHARE, 'sh', '-c', script], { encoding: 'utf8' });
  return status === 0 ? undefined : `namespaces cannot be made: ${stderr?.trim() ?? 'unshare is missing'}`;
}

/**
 * Runs a script of this directory to completion, in its own namespaces if possible: no packet leaves them, and their processes and mounts
 * are removed with them. `onLine` receives its output. @returns its exit status
 */
export async function runIsolated(
  script: string,
  args: readonly string[],
  onLine: (line: string) => void,
): Promise<number> {
  const undo = new Undo();
  const dir = mkdtempSync(join(tmpdir(), 'naru-rob-'));
  undo.add(() => rmSync(dir, { recursive: true, force: true }));
  const command = [process.execPath, join(import.meta.dirname, script), ...args];
  const isolated = whyNoIsolation() === undefined;
  // The shell is the namespace's PID 1, which reaps orphans.
  const setUp = `ip link set lo up && mount -t cgroup2 none ${CGROUPS} && "$0" "$@"`;
  const [program = '', ...programArgs] = isolated ? ['unshare', ...UNSHARE, 'sh', '-c', setUp, ...command] : command;
  const child = spawn(program, programArgs, {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, TMPDIR: dir, ...(isolated ? { [MARK]: '1' } : {}) },
  });
  // Without isolation, the child gets SIGTERM so that it can clean up.
  undo.add(() => child.kill(isolated ? 'SIGKILL' : 'SIGTERM'));
  let rest = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) onLine(line);
  });
  try {
    return await new Promise<number>((resolve, reject) => {
      child.once('error', reject);
      child.once('close', (code) => resolve(code ?? 1));
    });
  } finally {
    undo.run();
  }
}

/** The namespaces that this process runs in, where it was started by `runIsolated`. */
export class Isolation {
  readonly #cgroup = join(CGROUPS, `naru-rob-${process.ppid}-${Date.now().toString(36)}`);

  static here(): Isolation | undefined {
    return process.env[MARK] === undefined ? undefined : new Isolation();
  }

  /** Makes the directory a file system of its own. */
  mount(dir: string, bytes: number): void {
    mkdirSync(dir, { recursive: true, mode: 0o700 });
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${bytes},mode=700`, 'naru-rob', dir]);
  }

  unmount(dir: string): void {
    execFileSync('umount', ['--lazy', dir]);
  }

  /**
   * Drops a process's traffic to and from `remotePorts`, and traffic to its `ownPorts`. Existing connections are matched by port, and new
   * ones by cgroup.
   */
  cut(
    pid: number,
    { remotePorts, ownPorts }: { readonly remotePorts: readonly number[]; readonly ownPorts: readonly number[] },
  ): void {
    mkdirSync(this.#cgroup);
    execFileSync('sh', ['-c', `echo ${pid} >"$0/cgroup.procs"`, this.#cgroup]);
    const ports = [...ownPorts, ...connectionsOf(pid, new Set(remotePorts))];
    const remote = `tcp dport { ${remotePorts.join()} }`;
    const rules = [
      `socket cgroupv2 level 1 "${this.#cgroup.slice(CGROUPS.length + 1)}" ${remote} drop`,
      ...(ports.length === 0 ? [] : [`tcp sport { ${ports.join()} } drop`, `tcp dport { ${ports.join()} } drop`]),
    ];
    const chain = `chain out { type filter hook output priority 0; ${rules.map((each) => `${each};`).join(' ')} }`;
    execFileSync('nft', ['-f', '-'], { input: `table inet naru-rob-fault { ${chain}\n}\n` });
  }

  heal(): void {
    if (!existsSync(this.#cgroup)) return;
    execFileSync('nft', ['delete', 'table', 'inet', 'naru-rob-fault']);
    for (const pid of readFileSync(join(this.#cgroup, 'cgroup.procs'), 'utf8').split('\n'))
      if (pid !== '') execFileSync('sh', ['-c', `echo ${pid} >"${CGROUPS}/cgroup.procs"`]);
    rmdirSync(this.#cgroup);
  }
}

/** Local ports of a process's connections to `remotePorts`. */
function connectionsOf(pid: number, remotePorts: ReadonlySet<number>): number[] {
  const inodes = new Set(
    readdirSync(`/proc/${pid}/fd`).flatMap((fd) => {
      try {
        return [/^socket:\[(\d+)\]$/u.exec(readlinkSync(`/proc/${pid}/fd/${fd}`))?.[1]];
      } catch {
        return [];
      }
    }),
  );
  const port = (address = ''): number => Number.parseInt(address.split(':')[1] ?? '', 16);
  return ['tcp', 'tcp6'].flatMap((file) =>
    readFileSync(`/proc/net/${file}`, 'utf8')
      .split('\n')
      .slice(1)
      .flatMap((line) => {
        const [, local, remote, , , , , , , inode] = line.trim().split(/\s+/u);
        return inodes.has(inode) && remotePorts.has(port(remote)) ? [port(local)] : [];
      }),
  );
}
