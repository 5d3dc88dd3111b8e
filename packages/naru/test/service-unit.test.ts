// The unit commands of a user other than root, against a fake systemctl. test/runtimes/systemd-unit.test.ts runs a cluster in a system unit.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { slow } from '@naru/testkit/scale';
import t, { type Test } from '@naru/testkit/tap';
import { unprivileged } from '@naru/testkit';
import { notifyReady } from '../src/host/systemd/notify.ts';
import { startsDataDir, unitName, unitText } from '../src/host/systemd/unit-file.ts';
import { runCommand } from './run-command.ts';

/** Records the commands that change something. A unit is active until it is stopped. */
const systemctl = `#!/bin/sh
cd "$HOME"
case "$*" in
  '--user show --property=Version') echo Version=252 ;;
  '--user show --property=ActiveState'*) if [ -e stopped ]; then echo inactive; else echo activating; fi ;;
  '--user stop'*) : > stopped; echo "$*" >> calls ;;
  *) echo "$*" >> calls ;;
esac
`;
const cluster = { portBase: 6440, kv: 1, runtime: 'hollow' };
const network = {
  podCidr: '10.244.0.0/16',
  serviceCidr: '10.96.0.0/16',
  loadBalancerCidr: '10.97.0.0/24',
  dnsServiceIp: '10.96.0.10',
};
const node = { server: 'https://127.0.0.1:1', nodeName: 'a', nodeIp: '127.0.0.1', labels: [], network };

/** A home directory with a cluster's options in `data`. The test continues without root. */
function setUp(t: Test) {
  const user = unprivileged();
  const home = mkdtempSync(join(tmpdir(), 'naru-unit-'));
  t.teardown(() => {
    user[Symbol.dispose]();
    rmSync(home, { recursive: true });
  });
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(home, path)), { recursive: true });
    writeFileSync(join(home, path), text, { mode: 0o755 });
  };
  write('bin/systemctl', systemctl);
  write('calls', '');
  write('data/cluster.json', JSON.stringify(cluster));
  const env: NodeJS.ProcessEnv = { HOME: home, PATH: join(home, 'bin') };
  const run = async (...argv: readonly string[]): Promise<string> => `${await runCommand(argv, { env, cwd: home })}\n`;
  const unitOf = (dir: string): string => join('.config/systemd/user', unitName(join(home, dir)));
  return {
    home,
    env,
    write,
    run,
    unitOf,
    service: async (action: string, dir = 'data') => await run('service', action, `--data-dir=${dir}`),
    read: (path: string): string => readFileSync(join(home, path), 'utf8'),
    exists: (path: string): boolean => existsSync(join(home, path)),
    /** The calls of systemctl since the last time, without the unit's name. */
    calls(): string {
      const text = readFileSync(join(home, 'calls'), 'utf8');
      write('calls', '');
      return text
        .replaceAll(/--user | naru-\S+/gu, '')
        .trim()
        .replaceAll('\n', ', ');
    },
  };
}

await t.test('install writes what print shows, and never restarts an active unit', async (t) => {
  const { service, read, exists, unitOf, calls, env } = setUp(t);
  const text = await service('print');
  t.match(text, /^ExecStart=\S+ \S+main\.ts up --existing .*--timeout=0 --data-dir=\S+\/data$/mu);
  t.match(text, /^WantedBy=default\.target$/mu);
  t.notOk(exists('.config'));
  env['https_proxy'] = 'http://user:secret@127.0.0.1:1';
  t.match(await service('install'), /^installed and enabled [^]*does not inherit https_proxy\b/u);
  t.equal(read(unitOf('data')), text);
  t.equal(calls(), 'daemon-reload, enable');
  t.match(await service('install'), /is up to date/u);
  t.equal(calls(), 'enable');
});

await t.test('each data directory has its own unit, whichever path names it', slow, async (t) => {
  const { service, read, write, exists, unitOf, home } = setUp(t);
  write('other/data/node.json', JSON.stringify(node));
  symlinkSync('data', join(home, 'link'));
  for (const dir of ['data', 'other/data', 'link']) await service('install', dir);
  t.match(read(unitOf('other/data')), /^ConditionPathExists=.*node\.json$[^]*^ExecStart=\S+ \S+ join /mu);
  t.notOk(exists(unitOf('link')));
  await service('uninstall', 'link');
  t.notOk(exists(unitOf('data')));
  t.ok(exists(unitOf('other/data')));
  t.equal(unitName('/var/lib/naru'), 'naru.service');
  t.match(unitName(`/a/${'é %@'.repeat(60)}`), /^naru-[\da-f]{8}\.service$/u);
});

await t.test('NARU_DATA_DIR names the data directory, unless --data-dir does', async (t) => {
  const { run, write, env } = setUp(t);
  for (const dir of ['.naru', 'other']) write(`${dir}/cluster.json`, JSON.stringify(cluster));
  const used = async (...flags: readonly string[]) =>
    /--data-dir=\S+\/(\S+)$/mu.exec(await run('service', 'print', ...flags))?.[1];
  env['NARU_DATA_DIR'] = '';
  t.equal(await used(), '.naru');
  env['NARU_DATA_DIR'] = 'data';
  t.equal(await used(), 'data');
  t.equal(await used('--data-dir=other'), 'other');
});

await t.test('without root, nothing becomes a server', async (t) => {
  const { run, exists, calls } = setUp(t);
  for (const command of ['server', 'join https://127.0.0.1:1 --service', 'restore absent.tar --service'])
    await t.rejects(run(...command.split(' '), '--data-dir=new'), /a server requires root/u);
  await t.rejects(run('server', '--runtime=process'), /unknown flag: --runtime/u);
  t.notOk(exists('new'));
  t.equal(calls(), '');
});

await t.test("a system unit waits for the volumes' disk, and does not require it", async (t) => {
  const paths = { dataDir: '/d', realDataDir: '/d', path: '/bin', node: '/node', entry: '/naru.mjs' };
  const text = unitText({ ...paths, volumeDirs: ['/mnt/my-é'], kind: 'cluster', scope: 'system' });
  const units = String.raw`mnt.mount mnt-my\x2d\xc3\xa9.mount`;
  t.strictSame(text.match(/^.*mnt.*$/gmu), [`Wants=${units}`, `After=${units}`]);
});

await t.test(
  'uninstall stops the unit first, keeps the data, and works after the directory is gone',
  slow,
  async (t) => {
    const { service, exists, unitOf, calls, home } = setUp(t);
    await service('install');
    calls();
    await service('uninstall');
    t.equal(calls(), 'stop, disable, daemon-reload, reset-failed');
    t.ok(exists('data/cluster.json'));
    t.match(await service('uninstall'), /^no unit is installed/u);
    rmSync(join(home, 'stopped'));
    await service('install');
    rmSync(join(home, 'data'), { recursive: true });
    await service('uninstall');
    t.notOk(exists(unitOf('data')));
  },
);

await t.test('down cancels the restart of a failed supervisor, and keeps the unit', async (t) => {
  const { service, run, exists, unitOf, calls } = setUp(t);
  await service('install');
  calls();
  t.equal(await run('down', '--data-dir=data'), 'stopped\n');
  t.equal(calls(), 'stop');
  t.ok(exists(unitOf('data')));
  await t.rejects(run('down', '--data-dir=data'), /no cluster is running/u);
});

await t.test('reset removes the unit, even if systemd is unreachable', async (t) => {
  const { service, run, write, exists, unitOf } = setUp(t);
  await service('install');
  write('bin/systemctl', '#!/bin/sh\necho Failed to connect to bus >&2; exit 1\n');
  t.match(await run('reset', '--data-dir=data'), /warning: .*Failed to connect to bus/u);
  t.notOk(exists(unitOf('data')));
  t.notOk(exists('data'));
});

await t.test('a unit that the user wrote is never changed, and does not get a competitor', async (t) => {
  const { service, run, read, write, unitOf, calls, home } = setUp(t);
  const own = `[Service]\nExecStart=/usr/bin/naru up \\\n  --data-dir ${join(home, 'data')}/\n`;
  write('.config/systemd/user/own.service', own);
  for (const action of ['install', 'uninstall']) await t.rejects(service(action), /own\.service starts /u);
  rmSync(join(home, '.config/systemd/user/own.service'));
  write(unitOf('data'), '[Service]\n');
  await t.rejects(service('install'), /exists, and naru does not manage it/u);
  await run('reset', '--data-dir=data');
  t.equal(read(unitOf('data')), '[Service]\n');
  t.equal(calls(), '');
  t.notOk(startsDataDir('ExecStart=/bin/naru up --data-dir=/srv/a2', '/srv/a'));
  t.notOk(startsDataDir('ExecStart=/bin/naru backup b.db --data-dir=/srv/a', '/srv/a'));
});

await t.test('install refuses what a unit cannot run, and writes nothing', async (t) => {
  const { service, run, write, exists, home } = setUp(t);
  write('rootless/cluster.json', JSON.stringify({ ...cluster, runtime: 'containerd', rootless: { cgroups: 'none' } }));
  write('docker/docker.json', JSON.stringify({ name: 'naru-01234567', dataDir: join(home, 'docker') }));
  write('compose/compose-nodes', 'images');
  write('damaged/cluster.json', '{');
  write('line\nbreak/cluster.json', JSON.stringify(cluster));
  for (const [dir, message] of Object.entries({
    missing: /no cluster found/u,
    rootless: /without root/u,
    docker: /needs no unit/u,
    compose: /managed by Docker Compose/u,
    damaged: /cluster\.json/u,
    'line\nbreak': /control character/u,
  }))
    await t.rejects(service('install', dir), message, dir.trim());
  await t.rejects(run('service', 'install', 'data'), { name: 'UsageError' });
  write('bin/systemctl', '#!/bin/sh\necho System has not been booted with systemd >&2; exit 1\n');
  await t.rejects(service('install'), /systemd is not available: .*not been booted/u);
  write('bin/systemctl', '#!/bin/sh\n');
  await t.rejects(service('install'), /chroot/u);
  rmSync(join(home, 'bin/systemctl'));
  await t.rejects(service('install'), /systemctl is not installed/u);
  t.notOk(exists('.config'));
});

await t.test('the readiness notification is sent only to a service manager, and retried a few times', async (t) => {
  const { write, env, calls } = setUp(t);
  write('bin/systemd-notify', '#!/bin/sh\necho "$*" >> "$HOME/calls"; exit 1\n');
  t.equal(await notifyReady(env), undefined);
  t.equal(calls(), '');
  t.match(await notifyReady({ ...env, NOTIFY_SOCKET: '/nonexistent' }), /^failed to notify systemd/u);
  t.equal(calls(), '--ready, --ready, --ready, --ready, --ready');
});
