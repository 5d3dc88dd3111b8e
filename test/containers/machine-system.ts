import { spawn, type ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createCgroup, removeCgroup } from '@naru/node';

/**
 * PID 1. Its arguments are the hostname and the cgroup that stands for the root of each hierarchy. It reaps orphans while it waits for
 * the end of its input, so the machine also ends if the test is killed.
 */
const INIT = `
set -e
echo "$1" > /proc/sys/kernel/hostname
mount -t tmpfs tmpfs /run
cat /proc/sys/kernel/random/uuid > /run/boot-id
mount --bind /run/boot-id /proc/sys/kernel/random/boot_id
for hierarchy in $(findmnt --list --noheadings --types cgroup,cgroup2 --output TARGET); do
  mkdir -p "$hierarchy$2"
  for file in cpuset.cpus cpuset.mems; do
    if [ -e "$hierarchy/$file" ]; then cat "$hierarchy/$file" > "$hierarchy$2/$file"; fi
  done
  # runc takes the first mount of a hierarchy, so the original must go.
  mount --mkdir --bind "$hierarchy$2" /run/hierarchy
  umount "$hierarchy"
  mount --move /run/hierarchy "$hierarchy"
done
mount --make-rshared /
echo booted
cat > /dev/null
exit 0
`;

/** The state of a machine during one boot: its own processes, mounts, /run, cgroups, hostname and boot ID. */
export class MachineSystem implements AsyncDisposable {
  readonly #unshare: ChildProcess;
  readonly #exited: Promise<unknown>;
  readonly #cgroup: string;

  private constructor(options: { hostname: string; networkNamespace: string }) {
    const { hostname, networkNamespace } = options;
    this.#cgroup = `/naru-machine-${randomUUID()}`;
    createCgroup(this.#cgroup);
    const unshare = ['unshare', '--mount', '--uts', '--ipc', '--pid', '--fork', '--kill-child', '--mount-proc'];
    const init = ['sh', '-c', INIT, 'init', hostname, this.#cgroup];
    this.#unshare = spawn('nsenter', [`--net=/run/netns/${networkNamespace}`, ...unshare, ...init], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    this.#exited = once(this.#unshare, 'exit');
  }

  static async boot(options: { hostname: string; networkNamespace: string }): Promise<MachineSystem> {
    const system = new MachineSystem(options);
    for await (const _ of system.#unshare.stdout ?? []) return system;
    throw new Error(`${options.hostname} failed to boot`);
  }

  /** The flags with which `nsenter` runs a program on this machine. */
  get nsenterFlags(): readonly string[] {
    const { pid } = this.#unshare;
    return [`--target=${pid}`, '--net', '--mount', '--uts', '--ipc', `--pid=/proc/${pid}/ns/pid_for_children`];
  }

  /** When PID 1 exits, the kernel sends SIGKILL to every other process of the machine, containers included. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#unshare.stdin?.end();
    await this.#exited;
    removeCgroup(this.#cgroup);
  }
}
