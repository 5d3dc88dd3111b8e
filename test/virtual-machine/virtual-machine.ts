/**
 * A QEMU virtual machine for tests that need another kernel, systemd as PID 1, or a reboot. It runs Debian's kernel on an overlay
 * of the host's files, which it cannot change, and has no network device.
 */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { globSync } from 'node:fs';
import { copyFile, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';
import { build, stop } from 'esbuild';
import t from '@naru/testkit/tap';
import { makeBundles } from '@naru/bundler';
import { isMachineLimit } from '../../scripts/machine-limits.ts';
import { ensureMke2fs, ensureSystemd, ensureVirtualMachine, type VirtualMachine } from '../../scripts/programs.ts';
import { readTap, type TapReport } from '../../scripts/tap-report.ts';
import { copyNode } from '../../scripts/node-copy.ts';

const root = join(import.meta.dirname, '..', '..');
/** For each boot. */
const TIMEOUT_MS = 45 * 60_000;
const PROGRESS_MS = 60_000;
/** How much the tests extend their deadlines, because the CPU is emulated. */
const SLOWNESS = 8;
const MEMORY_MIB = 3000;

/** Where the guest mounts its disk, if it has one. */
export const DISK = '/disk';

/**
 * Builds the initramfs, which mounts the root file system and runs `script` in it. With a disk, changes to the root file system
 * survive a reboot. @returns its path
 */
async function makeInitramfs(
  dir: string,
  machine: VirtualMachine,
  { script, hasDisk }: { readonly script: string; readonly hasDisk: boolean },
): Promise<string> {
  const files = join(dir, 'initial');
  await rm(files, { recursive: true, force: true });
  for (const each of ['bin', 'dev', 'proc', 'lower', 'upper', 'root', 'modules'])
    await mkdir(join(files, each), { recursive: true });
  await copyFile(machine.busybox, join(files, 'bin', 'busybox'));
  await symlink('busybox', join(files, 'bin', 'sh'));
  const modules = new Set(
    ['9pnet_virtio', '9p', 'virtio_pci', 'overlay', ...(hasDisk ? ['virtio_blk', 'ext4'] : [])].flatMap((name) => {
      const args = ['--dirname', machine.dir, '--set-version', machine.release, '--show-depends', name];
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
busybox mount ${hasDisk ? '-t ext4 /dev/vda' : '-t tmpfs tmpfs'} /upper
busybox mkdir -p /upper/files /upper/work
busybox mount -t overlay -o lowerdir=/lower,upperdir=/upper/files,workdir=/upper/work overlay /root
${hasDisk ? `busybox mkdir -p /root${DISK}; busybox mount --move /upper /root${DISK}` : ''}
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
  const file = join(dir, 'initial.cpio');
  await writeFile(file, archive);
  return file;
}

const write = (file: string, text: string): string => `cat > ${file} <<'END'\n${text}\nEND`;

/**
 * A script that replaces the shell with systemd as PID 1, which mounts cgroup v2 and runs `script` as a service. It uses Debian's
 * units, and so has a real boot and shutdown order. The first boot disables the host's services.
 */
function underSystemd(script: string): string {
  return [
    'if [ ! -e /booted ]; then',
    // With the host's /.dockerenv, systemd would assume that it runs in a container.
    'rm -rf /.dockerenv /etc/fstab /etc/systemd/system/* /lib/systemd/system/*.wants /lib/systemd/system-generators',
    'systemd-id128 new > /etc/machine-id',
    'touch /booted',
    'fi',
    'mkdir -p /run/systemd/system/multi-user.target.wants',
    write(
      '/run/systemd/system/tests.service',
      '[Unit]\nWants=systemd-journald.service dbus.service\n[Service]\nExecStart=/bin/sh /run/tests\nTasksMax=infinity',
    ),
    'ln -s ../tests.service /run/systemd/system/multi-user.target.wants/',
    write('/run/tests', `exec > /dev/console 2>&1\n${script}`),
    'exec /lib/systemd/systemd --system --unit=multi-user.target',
  ].join('\n');
}

/** Runs a test file with its output on the second serial port, where no kernel or journal message can break a line. */
const testCommand = (words: readonly string[]): string => `{ ${words.join(' ')}; echo "exit status $?"; } > /dev/ttyS1`;

interface Boot {
  /** A script that runs as PID 1, and ends by turning the machine off or rebooting it. */
  readonly init: string;
  /** The path of an ext4 image. */
  readonly disk?: string;
  /** One CPU, and a clock that advances 1 ns per instruction, so a cluster's timeouts hold however slow the emulation is. */
  readonly countsInstructions?: boolean | undefined;
}

interface BootOutput {
  /** The kernel's errors, the journal, and the tests' standard error. */
  readonly console: string;
  /** The result of each `testCommand` that has ended. */
  readonly results: readonly { readonly status: number; readonly report: TapReport }[];
}

/** Prints each line as a TAP comment when it arrives. @returns the lines */
async function follow(input: Readable): Promise<readonly string[]> {
  const lines: string[] = [];
  for await (const line of createInterface({ input, crlfDelay: Infinity })) {
    const text = stripVTControlCharacters(line);
    lines.push(text);
    process.stdout.write(`# ${text}\n`);
  }
  return lines;
}

/** Boots the machine once, and prints its output. */
async function boot(
  machine: VirtualMachine,
  dir: string,
  { init, disk, countsInstructions }: Boot,
): Promise<BootOutput> {
  const modules = join('/lib/modules', machine.release);
  const script = `mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mount -t tmpfs tmpfs /run
# Not a tmpfs over /tmp, where the checkout may be.
mkdir /run/tmp
mkdir -p ${modules}
mount --bind ${join(machine.dir, modules)} ${modules}
ip link set lo up
${init}
`;
  const initial = await makeInitramfs(dir, machine, { script, hasDisk: disk !== undefined });
  const options = {
    ...(countsInstructions === true ? { accel: 'tcg', icount: 'shift=0' } : { accel: 'tcg,thread=multi', smp: '2' }),
    ...(disk !== undefined && { drive: `file=${disk.replaceAll(',', ',,')},format=raw,if=virtio,cache=unsafe` }),
    cpu: 'Nehalem',
    m: String(MEMORY_MIB),
    nic: 'none',
    display: 'none',
    chardev: 'socket,id=tests,fd=3',
    kernel: machine.kernel,
    initrd: initial,
    // Page table isolation would empty the emulator's TLB at each system call, and code at random addresses is translated anew.
    append:
      'console=ttyS0 quiet panic=1 tsc=reliable clocksource=tsc mitigations=off norandmaps systemd.journald.forward_to_console=1',
    virtfs: 'local,path=/,mount_tag=files,security_model=none,readonly=on,multidevs=remap',
  };
  const args = Object.entries(options).flatMap(([name, value]) => [`-${name}`, value]);
  const qemu = spawn('qemu-system-x86_64', ['-no-reboot', '-serial', 'stdio', '-serial', 'chardev:tests', ...args], {
    stdio: ['ignore', 'pipe', 'inherit', 'pipe'],
    timeout: TIMEOUT_MS,
    killSignal: 'SIGKILL',
  });
  // The runner ends a silent file, and a guest can take longer than that to start a cluster.
  using _progress = setInterval(() => process.stdout.write('# the virtual machine is running\n'), PROGRESS_MS);
  const [consoleLines, testLines] = await Promise.all([
    follow(qemu.stdio[1] as Readable),
    follow(qemu.stdio[3] as Readable),
  ]);
  const results = [...testLines.join('\n').matchAll(/([^]*?)^exit status (\d+)$/gmu)].map(([, tap = '', status]) => ({
    status: Number(status),
    report: readTap(tap.split('\n')),
  }));
  return { console: consoleLines.join('\n'), results };
}

/** Adds a test with the result of a file in the guest. @returns whether it has passed */
async function checkResult(name: string, result: BootOutput['results'][number] | undefined): Promise<boolean> {
  const outcome = await t.test(name, async (t) => {
    assert.ok(result !== undefined, 'the virtual machine ended before the test did');
    const { passed, failureLines, skips } = result.report;
    t.equal(result.status, 0, 'the exit status is 0');
    t.strictSame(failureLines, [], 'no test has failed');
    t.ok(passed > 0, 'a test has passed');
    for (const { path, reason } of skips)
      t.fail(`skipped: ${path.join(' > ')}`, isMachineLimit(reason) ? { skip: reason } : { reason });
  });
  return outcome?.ok === true;
}

/** The path of the test or program with this file name. */
function sourceOf(name: string): string {
  const [path] = globSync(`test/{containers,runtimes,virtual-machine}/${name}`, { cwd: root });
  if (path === undefined) throw new Error(`${name} is not in test/containers, test/runtimes or test/virtual-machine`);
  return path;
}

/** Bundles tests with their imports, so that they start quickly. */
async function bundleTests(dir: string, names: readonly string[]): Promise<void> {
  await build({
    absWorkingDir: root,
    entryPoints: names.map(sourceOf),
    entryNames: '[name]',
    outdir: dir,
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

/** Calls `run` with a temporary directory. */
async function withMachine<T>(run: (machine: VirtualMachine, dir: string) => Promise<T>): Promise<T> {
  // Each boot has its own limit.
  t.setTimeout(0);
  const machine = await ensureVirtualMachine();
  // Otherwise `naru up` would build them in the emulator.
  await makeBundles(root);
  await mkdir(join(root, '.cache'), { recursive: true });
  const dir = await mkdtemp(join(root, '.cache', 'machine-'));
  try {
    return await run(machine, dir);
  } finally {
    await rm(dir, { recursive: true });
  }
}

const guestEnvironment = (): string =>
  `export TMPDIR=/run/tmp HOME=/root PATH='${process.env['PATH'] ?? ''}' SLOWNESS=${SLOWNESS} TAP_TIMEOUT=${TIMEOUT_MS / 1000}`;
const bundleName = (test: string): string => `${basename(test, '.ts')}.mjs`;

interface TestRun {
  /** File names, which run in order. */
  readonly tests: readonly string[];
  /** Programs that the tests start. */
  readonly programs?: readonly string[];
  readonly args?: readonly string[];
  /** Shell commands to run first. */
  readonly prepare?: string;
  /** The program that is PID 1. Default: the shell. */
  readonly init?: 'systemd' | undefined;
  readonly countsInstructions?: Boot['countsInstructions'];
}

/**
 * Runs test files, and adds a test for each. By default the machine has two CPUs and the host's clock, so the files must
 * multiply their deadlines and those of their clusters by `SLOWNESS`.
 */
export async function runTests(run: TestRun): Promise<void> {
  const { tests, programs = [], args = [], prepare = '', init, countsInstructions } = run;
  await withMachine(async (machine, dir) => {
    if (init === 'systemd') await ensureSystemd();
    await bundleTests(dir, [...tests, ...programs]);
    const commands = tests.map((each) =>
      testCommand([process.execPath, '--enable-source-maps', join(dir, bundleName(each)), ...args]),
    );
    const script = [guestEnvironment(), prepare, ...commands, `${machine.busybox} poweroff -f`].join('\n');
    const { results } = await boot(machine, dir, {
      init: init === 'systemd' ? underSystemd(script) : script,
      countsInstructions,
    });
    for (const [i, name] of tests.entries()) await checkResult(name, results[i]);
  });
}

interface RebootRun {
  /** A file name. Its argument is `before` in the first boot, and `after` in the second. */
  readonly test: string;
  /** Adds files to a directory that becomes the guest's `DISK`. */
  readonly fillDisk: (dir: string) => Promise<void>;
}

/**
 * Runs a test file before and after `systemctl reboot` in a machine with one CPU and a disk, and adds a test for each boot. The
 * guest's clock counts instructions, so a cluster runs with its default timeouts.
 * @returns the console of the first boot
 */
export async function runAcrossReboot({ test, fillDisk }: RebootRun): Promise<string> {
  return await withMachine(async (machine, dir) => {
    await ensureSystemd();
    const [contents, disk] = [join(dir, 'disk'), join(dir, 'disk.img')];
    await bundleTests(dir, [test]);
    await mkdir(contents);
    // Reading from the disk is faster than reading the host's files.
    await copyNode(join(contents, 'node'));
    await fillDisk(contents);
    execFileSync(await ensureMke2fs(), ['-q', '-t', 'ext4', '-d', contents, disk, '4G']);
    const run = async (phase: string, end: string): Promise<BootOutput> => {
      const command = testCommand([`${DISK}/node/bin/node`, join(dir, bundleName(test)), phase]);
      const script = [guestEnvironment(), command, `systemctl ${end}`].join('\n');
      return await boot(machine, dir, { init: underSystemd(script), disk, countsInstructions: true });
    };
    const first = await run('before', 'reboot');
    if (await checkResult(`${test} before the reboot`, first.results[0]))
      await checkResult(`${test} after the reboot`, (await run('after', 'poweroff')).results[0]);
    return first.console;
  });
}
