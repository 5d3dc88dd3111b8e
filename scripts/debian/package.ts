/** The Debian package: the files of the npm package, the Node that runs this script, and the maintainer scripts beside this file. */
import { execFileSync } from 'node:child_process';
import { existsSync, globSync } from 'node:fs';
import { cp, mkdir, mkdtempDisposable, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { naruVersion } from '@naru/component';
import { debianPackages } from '../../packages/naru/src/host/packages.ts';
import { copyNode, nodePrefix, systemLibraries } from '../node-copy.ts';

const root = join(import.meta.dirname, '..', '..');

/** The libraries that every Debian system has, and that the official Node needs. */
const BASE_LIBRARY =
  /^(?:ld-linux|linux-vdso|lib(?:c|m|dl|rt|pthread|util|resolv|nss_\w+|gcc_s|stdc\+\+)\.so)|\.node$/u;

/** Docker's containerd.io provides containerd and runc. */
export const dependencies = [...debianPackages, 'ca-certificates', 'kmod', 'libc6', 'libstdc++6'].toSorted();
/** Without root, a cluster gets its cgroup from the user's systemd. */
export const recommendations = ['dbus-user-session'];

const run = (program: string, args: readonly string[], cwd = root): string =>
  execFileSync(program, args, { cwd, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }).trim();

/** The time of the commit lets apt order the packages that are built between two releases. */
function packageVersion(): string {
  const seconds = Number(run('git', ['log', '-1', '--format=%ct']));
  return `${naruVersion}+${new Date(seconds * 1000).toISOString().replaceAll(/\D/gu, '').slice(0, 14)}`;
}

/** Copies the licenses of the official Node, or those of the conda packages that Node and its libraries come from. */
async function copyNodeLicenses(to: string): Promise<void> {
  const sources = globSync(join(nodePrefix, '{,share/doc/node{,js}/}{LICENSE,copyright}')).map((each) => [
    each,
    'node',
  ]);
  for (const file of globSync(join(nodePrefix, 'conda-meta', '*.json'))) {
    const record = JSON.parse(await readFile(file, 'utf8')) as { name: string; extracted_package_dir: string };
    sources.push([join(record.extracted_package_dir, 'info', 'licenses'), record.name]);
  }
  for (const [from = '', name = ''] of sources)
    if (existsSync(from)) await cp(from, join(to, name), { recursive: true });
}

async function stage(dir: string, tarball: string): Promise<void> {
  const home = join(dir, 'usr', 'lib', 'naru');
  const write = async (path: string, text: string): Promise<void> => {
    await mkdir(dirname(join(dir, path)), { recursive: true });
    await writeFile(join(dir, path), text);
  };
  await mkdir(home, { recursive: true });
  run('tar', ['--extract', '--no-same-owner', '--strip-components=1', `--file=${tarball}`], home);
  await cp(join(root, 'node_modules', '@node-rs'), join(home, 'node_modules', '@node-rs'), { recursive: true });
  await copyNode(join(home, 'node'));
  await copyNodeLicenses(join(home, 'node', 'licenses'));
  for (const [name, path] of Object.entries({
    naru: 'usr/bin/naru',
    'units.sh': 'usr/lib/naru/units.sh',
    'needrestart.conf': 'etc/needrestart/conf.d/naru.conf',
    postinst: 'DEBIAN/postinst',
    prerm: 'DEBIAN/prerm',
  }))
    await cp(join(import.meta.dirname, name), join(dir, path));
  await write('DEBIAN/conffiles', '/etc/needrestart/conf.d/naru.conf\n');
  await write('usr/lib/modules-load.d/naru.conf', 'br_netfilter\n');
  await write(
    'usr/share/doc/naru/copyright',
    `naru is licensed under the Apache License 2.0: /usr/share/common-licenses/Apache-2.0
The licenses of its bundled dependencies: /usr/lib/naru/dist/THIRD-PARTY-NOTICES.txt
The licenses of Node ${process.versions.node} and its libraries: /usr/lib/naru/node/licenses\n`,
  );
  await write(
    'DEBIAN/control',
    `Package: naru
Version: ${packageVersion()}
Architecture: ${run('dpkg', ['--print-architecture'])}
Maintainer: The naru maintainers <naru@example.invalid>
Installed-Size: ${Number.parseInt(run('du', ['--summarize', '--block-size=1024', '--apparent-size', dir]), 10)}
Depends: ${dependencies.join(', ')}
Recommends: ${recommendations.join(', ')}
Suggests: nfs-common
Section: admin
Priority: optional
Description: Kubernetes-compatible orchestrator
 Runs a cluster on one machine or several. "naru server" makes this machine a
 server that starts at boot. The package includes its own Node.\n`,
  );
  // Whatever the builder's umask is.
  run('chmod', ['--recursive', 'u=rwX,go=rX,a-s', dir]);
}

/** @returns the path of the package, in `directory` @throws Error if this Node would not run on another machine */
export async function buildDebianPackage(directory: string): Promise<string> {
  const needed = systemLibraries().filter((each) => !BASE_LIBRARY.test(basename(each)));
  if (needed.length > 0)
    throw new Error(
      `${process.execPath} needs ${needed.join(', ')}, so it cannot be packaged; run this command with the Node of https://nodejs.org`,
    );
  await using temporary = await mkdtempDisposable(join(tmpdir(), 'naru-deb-'));
  const packed = run('npm', ['pack', '--loglevel=error', `--pack-destination=${temporary.path}`]);
  const dir = join(temporary.path, 'root');
  await stage(dir, join(temporary.path, packed.split('\n').at(-1) ?? ''));
  const file = join(directory, `naru_${packageVersion()}_${run('dpkg', ['--print-architecture'])}.deb`);
  run('dpkg-deb', ['--root-owner-group', '-Zzstd', '-z9', '--build', dir, file]);
  return file;
}
