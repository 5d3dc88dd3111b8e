/**
 * A virtual machine for what this machine's own kernel lacks, or has otherwise: Debian's kernel, which sees this machine's files without
 * being able to change them, and has no network.
 */
import { execFileSync, spawn } from 'node:child_process';
import { copyFile, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { createInterface } from 'node:readline';
import { stripVTControlCharacters } from 'node:util';
import { build, stop } from 'esbuild';
import { makeBundles } from '../../packages/naru/src/supervisor/bundle.ts';
import { ensureSystemd, ensureVirtualMachine, type VirtualMachine } from '../../scripts/programs.ts';

const root = join(import.meta.dirname, '..', '..');
const TIMEOUT_MS = 45 * 60_000;
/** Without the processor's help everything takes many times as long. */
const SLOWNESS = 8;
const MEMORY_MIB = 3000;

/** What the kernel starts with: it loads what reads this machine's files, and goes on there with `script`. */
async function makeInitialFiles(folder: string, machine: VirtualMachine, script: string): Promise<string> {
  const files = join(folder, 'initial');
  for (const each of ['bin', 'dev', 'proc', 'lower', 'upper', 'root', 'modules'])
    await mkdir(join(files, each), { recursive: true });
  await copyFile(machine.busybox, join(files, 'bin', 'busybox'));
  await symlink('busybox', join(files, 'bin', 'sh'));
  const modules = new Set(
    ['9pnet_virtio', '9p', 'virtio_pci', 'overlay'].flatMap((name) => {
      const args = ['--dirname', machine.folder, '--set-version', machine.release, '--show-depends', name];
      return [...execFileSync('modprobe', args, { encoding: 'utf8' }).matchAll(/^insmod (\S+)/gmu)].map(
        ([, file = '']) => file,
      );
    }),
  );
  for (const file of modules) await copyFile(file, join(files, 'modules', basename(file)));
  await writeFile(join(files, 'script'), script);
  await writeFile(
    join(files, 'init'),
    `#!/bin/sh
export PATH=/bin
busybox mount -t devtmpfs dev /dev
exec < /dev/console > /dev/console 2>&1
${[...modules].map((file) => `busybox insmod /modules/${basename(file)}`).join('\n')}
busybox mount -t 9p -o trans=virtio,version=9p2000.L,cache=loose,ro,msize=512000 files /lower
busybox mount -t tmpfs tmpfs /upper
busybox mkdir /upper/files /upper/work
busybox mount -t overlay -o lowerdir=/lower,upperdir=/upper/files,workdir=/upper/work overlay /root
busybox cp /script /root/script
exec busybox switch_root /root /bin/sh /script
`,
    { mode: 0o755 },
  );
  const names = execFileSync('find', ['.'], { cwd: files });
  const archive = execFileSync(machine.busybox, ['cpio', '-o', '-H', 'newc'], {
    cwd: files,
    input: names,
    maxBuffer: 64 << 20,
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  const file = join(folder, 'initial.cpio');
  await writeFile(file, archive);
  return file;
}

/** The only units that systemd knows, so that it starts none of the host's services. */
const units = {
  'dbus.socket': '[Socket]\nListenStream=/run/dbus/system_bus_socket',
  'dbus.service': `Requires=dbus.socket
[Service]
ExecStart=/usr/bin/dbus-daemon --system --address=systemd: --nofork --nopidfile --nosyslog --systemd-activation`,
  'default.target': 'Requires=dbus.service tests.service',
  'tests.service': 'After=dbus.service\n[Service]\nExecStart=/bin/sh /run/tests\nTasksMax=infinity',
};

/** A script that replaces the shell with systemd as PID 1, which mounts cgroup v2 and runs `script` as a service. */
function underSystemd(script: string): string {
  const write = (file: string, text: string): string => `cat > ${file} <<'END'\n${text}\nEND`;
  return [
    'mkdir /run/units',
    ...Object.entries(units).map(([name, text]) =>
      write(`/run/units/${name}`, `[Unit]\nDefaultDependencies=no\n${text}`),
    ),
    write('/run/tests', `exec > /dev/console 2>&1\n${script}`),
    // With this file of the host, systemd would assume that it runs in a container.
    'rm -f /.dockerenv',
    'export SYSTEMD_UNIT_PATH=/run/systemd/transient:/run/units SYSTEMD_GENERATOR_PATH=/run/units/none',
    'exec /lib/systemd/systemd --system --default-standard-output=null',
  ].join('\n');
}

async function runInside(
  machine: VirtualMachine,
  folder: string,
  { command, init }: { readonly command: string; readonly init: TestRun['init'] },
): Promise<number | undefined> {
  const tests = `export TMPDIR=/run/tmp HOME=/root PATH='${process.env['PATH'] ?? ''}'
${command}
echo "exit status $?"
echo o > /proc/sysrq-trigger
sleep 60`;
  const modules = join('/lib/modules', machine.release);
  const script = `mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mount -t tmpfs tmpfs /run
# Not a tmpfs over /tmp, where the checkout may be.
mkdir /run/tmp
mkdir -p ${modules}
mount --bind ${join(machine.folder, modules)} ${modules}
ip link set lo up
${init === 'systemd' ? underSystemd(tests) : tests}
`;
  const initial = await makeInitialFiles(folder, machine, script);
  const options = {
    accel: 'tcg,thread=multi',
    cpu: 'Nehalem',
    smp: '2',
    m: String(MEMORY_MIB),
    nic: 'none',
    kernel: machine.kernel,
    initrd: initial,
    // Page table isolation would empty the emulator's TLB at each system call, and code at random addresses is translated anew.
    append: 'console=ttyS0 quiet panic=1 tsc=reliable clocksource=tsc mitigations=off norandmaps',
    virtfs: 'local,path=/,mount_tag=files,security_model=none,readonly=on,multidevs=remap',
  };
  const args = Object.entries(options).flatMap(([name, value]) => [`-${name}`, value]);
  const qemu = spawn('qemu-system-x86_64', ['-nographic', '-no-reboot', ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
    timeout: TIMEOUT_MS,
    killSignal: 'SIGKILL',
  });
  let status: number | undefined;
  for await (const line of createInterface({ input: qemu.stdout })) {
    const [, code] = /^exit status (\d+)/u.exec(line) ?? [];
    if (code !== undefined) status = Number(code);
    // Its firmware would clear the terminal. How the machine goes down is of no interest.
    else if (status === undefined) process.stdout.write(`${stripVTControlCharacters(line)}\n`);
  }
  return status;
}

/** Tests as files that start quickly, with all that they import. */
async function bundleTests(folder: string, names: readonly string[]): Promise<void> {
  await build({
    absWorkingDir: root,
    entryPoints: names.map((each) => join('test', 'e2e', each)),
    outdir: folder,
    outExtension: { '.js': '.mjs' },
    bundle: true,
    platform: 'node',
    target: 'node24',
    format: 'esm',
    external: ['esbuild', 'typescript', 'react-devtools-core'],
    sourcemap: true,
    logLevel: 'error',
    banner: { js: `const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);` },
  });
  await stop();
}

interface TestRun {
  /** In this folder; run one after the other, until one fails. */
  readonly tests: readonly string[];
  /** What they start. */
  readonly programs?: readonly string[];
  readonly args?: readonly string[];
  /** What the shell does before. */
  readonly prepare?: string;
  /** The program that is PID 1. Default: the shell. */
  readonly init?: 'systemd' | undefined;
}

/** Runs tests in the virtual machine, with their output on this process's, and ends this process as they ended. */
export async function runTests({ tests, programs = [], args = [], prepare = '', init }: TestRun): Promise<never> {
  await mkdir(join(root, '.cache'), { recursive: true });
  const folder = await mkdtemp(join(root, '.cache', 'machine-'));
  let status: number | undefined;
  try {
    const machine = await ensureVirtualMachine();
    if (init === 'systemd') await ensureSystemd();
    // Otherwise `naru up` would build them in the emulator.
    await makeBundles(root);
    await bundleTests(folder, [...tests, ...programs]);
    const settings = `SLOWNESS=${SLOWNESS} TAP_TIMEOUT=${TIMEOUT_MS / 1000}`;
    const commands = tests.map((each) => {
      const test = join(folder, `${basename(each, '.ts')}.mjs`);
      return [settings, process.execPath, '--enable-source-maps', test, ...args].join(' ');
    });
    status = await runInside(machine, folder, { command: `${prepare}\n${commands.join(' && ')}`, init });
    if (status === undefined) process.stderr.write('the virtual machine ended before the tests did\n');
  } catch (error) {
    process.stderr.write(`${(error as Error).message}\n`);
  } finally {
    await rm(folder, { recursive: true });
  }
  process.exit(status ?? 1);
}
