import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { createCgroup, readOrEmpty, removeCgroup } from '@naru/node';

/**
 * PID 1. Its arguments are the hostname and the cgroup that stands for the root of each hierarchy. It reaps orphans while it waits.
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
sleep infinity
exit 0
`;

/**
 * Starts systemd as PID 1, in the cgroup $2, on the root file system $4, which starts as a copy of $3. $5 is shared with the
 * host. Except for the network, the kernel's settings are read-only, and the host's disks and terminals are absent.
 */
const SYSTEMD_INIT = `
set -e
echo "$1" > /proc/sys/kernel/hostname
root=$4
[ -e "$root" ] || cp -a "$3" "$root"
mount --bind "$root" "$root"
echo "$1" > "$root/etc/hostname"
printf '127.0.0.1 localhost\\n127.0.1.1 %s\\n' "$1" > "$root/etc/hosts"
mount --mkdir --bind "$5" "$root$5"
mount -t tmpfs -o mode=755 tmpfs "$root/run"
mount -t tmpfs -o mode=755 tmpfs "$root/dev"
(cd /dev && cp -a --parents null zero full random urandom tty net/tun "$root/dev")
mount --mkdir -t devpts -o newinstance,ptmxmode=666 devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"
mount -t proc proc "$root/proc"
mount --bind "$root/proc/sys/net" "$root/proc/sys/net"
mount --rbind "$root/proc/sys" "$root/proc/sys"
mount -o remount,bind,ro "$root/proc/sys"
cat /proc/sys/kernel/random/uuid > "$root/run/boot-id"
mount --bind "$root/run/boot-id" "$root/proc/sys/kernel/random/boot_id"
mount -t sysfs sysfs "$root/sys"
mount -o remount,bind,ro "$root/sys"
# A user namespace may mount these file systems only if it sees them whole somewhere.
mount --mkdir -t proc proc "$root/run/host/proc"
mount --mkdir -t sysfs sysfs "$root/run/host/sys"
[ -e /sys/fs/cgroup/cgroup.controllers ] || mount -t tmpfs -o mode=755 tmpfs "$root/sys/fs/cgroup"
for hierarchy in $(findmnt --list --noheadings --types cgroup,cgroup2 --output TARGET | grep ^/sys/); do
  mkdir -p "$hierarchy$2"
  for file in cpuset.cpus cpuset.mems; do
    if [ -e "$hierarchy/$file" ]; then cat "$hierarchy/$file" > "$hierarchy$2/$file"; fi
  done
  echo $$ > "$hierarchy$2/cgroup.procs"
  mounts="$mounts $(findmnt --noheadings --output FSTYPE,FS-OPTIONS,TARGET "$hierarchy")"
done
cd "$root"
mkdir -p run/old
pivot_root . run/old
umount --lazy run/old
exec env -i container=other PATH=/usr/sbin:/usr/bin unshare --cgroup sh -ec '
  while [ $# != 0 ]; do mount --mkdir -t "$1" -o "$2" cgroup "$3"; shift 3; done
  mount --make-rshared /
  echo booted
  exec /sbin/init < /dev/null > /dev/null 2>&1' init $mounts
`;

export interface SystemOptions {
  readonly hostname: string;
  readonly networkNamespace: string;
  /** Boots systemd from `disk`, which starts as a copy of the root file system `image`. The machine sees the host's directory `shared`. */
  readonly systemd?: { readonly image: string; readonly disk: string; readonly shared: string } | undefined;
}

/** The state of a machine during one boot: its own processes, mounts, /run, cgroups, hostname and boot ID. */
export class MachineSystem implements AsyncDisposable {
  /** Resolves when the machine is off. */
  readonly exited: Promise<unknown>;
  readonly #unshare: ChildProcessByStdio<null, Readable, Readable>;
  readonly #cgroup: string;

  private constructor({ hostname, networkNamespace, systemd }: SystemOptions) {
    this.#cgroup = `/naru-machine-${randomUUID()}`;
    createCgroup(this.#cgroup);
    const unshare = ['unshare', '--mount', '--uts', '--ipc', '--pid', '--fork', '--kill-child', '--mount-proc'];
    const ofSystemd = systemd === undefined ? [] : [systemd.image, systemd.disk, systemd.shared];
    const init = [
      'sh',
      '-c',
      systemd === undefined ? INIT : SYSTEMD_INIT,
      'init',
      hostname,
      this.#cgroup,
      ...ofSystemd,
    ];
    // The machine also ends if the test is killed.
    const enter = ['--pdeathsig=KILL', 'nsenter', `--net=/run/netns/${networkNamespace}`];
    this.#unshare = spawn('setpriv', [...enter, ...unshare, ...init], { stdio: ['ignore', 'pipe', 'pipe'] });
    this.exited = once(this.#unshare, 'exit');
  }

  static async boot(options: SystemOptions): Promise<MachineSystem> {
    const system = new MachineSystem(options);
    const errors = text(system.#unshare.stderr);
    for await (const _ of system.#unshare.stdout) return system;
    await system[Symbol.asyncDispose]();
    throw new Error(`${options.hostname} failed to boot: ${await errors}`);
  }

  /** The flags with which `nsenter` runs a program on this machine. */
  get nsenterFlags(): readonly string[] {
    const { pid } = this.#unshare;
    return [`--target=${pid}`, '--net', '--mount', '--uts', '--ipc', `--pid=/proc/${pid}/ns/pid_for_children`];
  }

  /** When PID 1 exits, the kernel sends SIGKILL to every other process of the machine, containers included. */
  async [Symbol.asyncDispose](): Promise<void> {
    const { pid } = this.#unshare;
    const init = Number.parseInt(readOrEmpty(`/proc/${pid}/task/${pid}/children`), 10);
    if (init > 0) process.kill(init, 'SIGKILL');
    await this.exited;
    removeCgroup(this.#cgroup);
  }
}
