import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from '@naru/testkit/tap';
import { canLoadAppArmorProfiles, isAppArmorEnabled } from '../src/apparmor.ts';

type Files = Readonly<Record<string, string | undefined>>;

const host: Files = {
  'sys/kernel/security/apparmor/profiles': '',
  'sys/module/apparmor/parameters/enabled': 'Y\n',
  'sbin/apparmor_parser': '',
  'proc/self/uid_map': '         0          0 4294967295\n',
};

await t.test('profiles can be loaded only on a host with AppArmor and its parser', async (t) => {
  const rows: readonly (readonly [string, Files, boolean, boolean])[] = [
    ['a host', {}, true, true],
    ['disabled at boot', { 'sys/module/apparmor/parameters/enabled': 'N\n' }, false, false],
    ['no securityfs', { 'sys/kernel/security/apparmor/profiles': undefined }, false, false],
    ['no parser', { 'sbin/apparmor_parser': undefined }, true, false],
    ['a user namespace', { 'proc/self/uid_map': '0 1000 1\n1 100000 65536\n' }, true, false],
    ['Docker', { '.dockerenv': '' }, true, false],
    ['LXC', { 'run/systemd/container': 'lxc\n' }, true, false],
  ];
  const directory = t.testdir();
  for (const [name, changes, isEnabled, canLoad] of rows) {
    const root = join(directory, name);
    for (const [path, content] of Object.entries({ ...host, ...changes })) {
      if (content === undefined) continue;
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), content);
    }
    t.same([isAppArmorEnabled(root), canLoadAppArmorProfiles(root)], [isEnabled, canLoad], name);
  }
});
