import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { uninstalled } from '../src/host/packages.ts';
import { missingAsRoot } from '../src/host/requirements.ts';
import { describeUnmet } from '../src/host/unmet.ts';
import { unmetForUser } from '../src/host/user-requirements.ts';

const user = { uid: 1000, username: 'ada' };
const ids = 'ada:100000:65536\n';

interface HostFiles {
  readonly etc?: object;
  readonly kernel?: object;
  readonly sys?: object;
  readonly dev?: object;
}

/** The unmet requirements of a host that differs from a suitable one in these files. */
function missingOn(t: Test, files: (rootlessKit: string) => HostFiles): readonly string[] {
  const rootlessKit = join(t.testdirName, 'rootlesskit');
  const { etc, kernel, sys, dev } = files(rootlessKit);
  const root = t.testdir({
    rootlesskit: '',
    etc: { subuid: ids, subgid: '1000:100000:65536\n', ...etc },
    dev: { net: { tun: '' }, ...dev },
    proc: { sys: { kernel: { osrelease: '5.15.0-91-generic\n', ...kernel }, net: { bridge: {} }, ...sys } },
  });
  return unmetForUser({ root, user, rootlessKit }).map(describeUnmet);
}

const restricted = { apparmor_restrict_unprivileged_userns: '1\n' };
const profile = (program: string): object => ({
  'apparmor.d': { rootlesskit: `profile rootlesskit ${program} flags=(unconfined) {\n  userns,\n}\n`, abi: {} },
});

const cases: Readonly<Record<string, readonly [(rootlessKit: string) => HostFiles, ...RegExp[]]>> = {
  'a suitable host': [() => ({})],
  "too few IDs: the range to add overlaps no other user's": [
    () => ({ etc: { subuid: 'adam:100000:65536\nada:165536:1000\n' } }),
    /^ada has 1000 .*: sudo usermod --add-subuids 166536-232071 ada$/u,
  ],
  'IDs from a directory service': [() => ({ etc: { subuid: '', 'nsswitch.conf': 'subid: sss\n' } })],
  'no TUN device': [() => ({ dev: { net: {} } }), /sudo modprobe tun$/u],
  'no br_netfilter': [() => ({ sys: { net: {} } }), /sudo modprobe br_netfilter/u],
  'an old kernel': [() => ({ kernel: { osrelease: '5.10.0-28-amd64' } }), /upgrade to 5\.11/u],
  'disabled user namespaces': [
    () => ({ kernel: { unprivileged_userns_clone: '0\n' }, sys: { user: { max_user_namespaces: '0\n' } } }),
    /kernel\.unprivileged_userns_clone=1/u,
    /user\.max_user_namespaces=\d+/u,
  ],
  "AppArmor's restriction, with a profile": [(program) => ({ kernel: restricted, etc: profile(program) })],
  "AppArmor's restriction, with a profile for another path": [
    () => ({ kernel: restricted, etc: profile('/usr/bin/rootlesskit') }),
    /rootlesskit" flags=\(unconfined\) \{ userns, \}' \| sudo tee (\S+) && sudo apparmor_parser -r \1$/u,
  ],
};

for (const [name, [files, ...expected]] of Object.entries(cases))
  await t.test(`without root: ${name}`, async (t) => {
    const missing = missingOn(t, files);
    t.equal(missing.length, expected.length, missing.join('\n'));
    for (const [i, pattern] of expected.entries()) t.match(missing[i], pattern);
  });

for (const [output, expected] of [
  ['containerd containerd.io 1.7.27 05044ec0', undefined],
  ['containerd github.com/containerd/containerd 1.6.20~ds1 1.6.20~ds1-1+deb12u1', undefined],
  ['containerd github.com/containerd/containerd/v2 v2.1.4 75cb2b71', undefined],
  ['containerd github.com/containerd/containerd v1.4.13 9cc61520', /is version 1\.4\.13: upgrade it/u],
] as const)
  await t.test(`no package replaces the installed ${output}`, async (t) => {
    const script = `#!/bin/sh\necho '${output}'\n`;
    const path = t.testdir({ containerd: script, runc: script });
    for (const each of ['containerd', 'runc']) chmodSync(join(path, each), 0o755);
    const missing = missingAsRoot({ PATH: path }).join('\n');
    t.match(missing, /apt-get install .*util-linux/u);
    t.notMatch(missing, /apt-get install.* (?:containerd|runc)\b/u);
    if (expected === undefined) t.notMatch(missing, /upgrade/u);
    else t.match(missing, expected);
  });

await t.test('container nodes need nft, which enforces NetworkPolicies', async (t) => {
  // For another user, naru also searches root's directories, where this machine may have nft.
  const { getuid } = process;
  t.teardown(() => void Object.assign(process, { getuid }));
  process.getuid = () => 0;
  t.match(missingAsRoot({ PATH: t.testdir() }).join('\n'), /missing .*\bnft\b.* nftables\b/u);
});

for (const [manager, command] of Object.entries({
  'apt-get': 'sudo apt-get update && sudo apt-get install conntrack uidmap containernetworking-plugins',
  dnf: 'sudo dnf install conntrack-tools shadow-utils containernetworking-plugins',
  pacman: 'sudo pacman -S --needed conntrack-tools shadow cni-plugins',
}))
  await t.test(`one command of ${manager} installs the missing programs`, async (t) => {
    const path = t.testdir({ [manager]: '' });
    chmodSync(join(path, manager), 0o755);
    const programs = ['conntrack', 'newuidmap', 'newgidmap', 'CNI plugins'] as const;
    t.equal(uninstalled(programs, { PATH: path, SUDO_USER: 'ada' }).command, command);
  });
