// A cluster in a system unit, in private mount and network namespaces. systemd-analyze and systemd-notify are real; systemctl is a
// fake that runs the unit's command. test/virtual-machine/reboot.test.ts uses systemd itself.
import { execFileSync } from 'node:child_process';
import { chownSync, existsSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { removeTree } from '@naru/node';
import { eventually, runProgram } from '@naru/testkit';
import { unitName, unitText } from '../../packages/naru/src/host/systemd/unit-file.ts';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';
import { ensureSystemd } from '../../scripts/programs.ts';
import { rerunUnshared } from '../containers/private-namespaces.ts';
import { fakeSystemctl, UNIT_DIR } from './fake-systemctl.ts';

if (process.getuid?.() !== 0) {
  t.plan(0, 'a system unit needs root');
  process.exit(0);
}
await ensureSystemd();
// The shell stays PID 1, and reaps the detached supervisors.
rerunUnshared([
  '--net',
  '--mount',
  '--pid',
  '--fork',
  '--kill-child',
  '--mount-proc',
  'sh',
  '-c',
  '"$@"; exit $?',
  'sh',
]);

const main = join(import.meta.dirname, '..', '..', 'packages', 'naru', 'src', 'main.ts');
const dir = mkdtempSync(join(tmpdir(), 'naru-service-'));
t.teardown(async () => await removeTree(dir));
execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', UNIT_DIR]);
execFileSync('ip', ['link', 'set', 'lo', 'up']);

const dataDir = join(dir, 'a 100% b');
const unitFile = join(UNIT_DIR, unitName(dataDir));
const control = new ControlClient(dataDir);
const read = (name: string): string => readFileSync(join(dir, name), 'utf8');

const env = { ...process.env, PATH: `${await fakeSystemctl(t, dir)}:${process.env['PATH']}` };

async function naru(...args: readonly string[]): Promise<string> {
  const argv = [main, ...args, `--data-dir=${dataDir}`];
  const { code, stdout, stderr } = await runProgram(process.execPath, argv, {
    env,
    allowFailure: true,
    timeoutMs: 300_000,
  });
  return `${code} ${stdout}${stderr}`;
}

await t.test('systemd accepts each kind of unit, and reads unusual paths unchanged', async (t) => {
  const odd = `/srv/a b %n "c" 'é' \\ ;`;
  const file = join(dir, 'verified.service');
  for (const [scope, kind] of [
    ['system', 'cluster'],
    ['system', 'joined-node'],
    ['user', 'cluster'],
  ] as const) {
    const paths = {
      dataDir: odd,
      realDataDir: '/mnt/real',
      volumeDirs: [`/.d/x-y${odd}`],
      path: `/bin:${odd}`,
      node: process.execPath,
      entry: main,
    };
    writeFileSync(file, unitText({ ...paths, kind, scope }));
    const verify = async (level: string) =>
      await runProgram('systemd-analyze', [`--${scope}`, 'verify', '--man=no', file], {
        env: { ...env, XDG_RUNTIME_DIR: dir, SYSTEMD_LOG_LEVEL: level },
      });
    t.notMatch((await verify('info')).stderr, 'verified.service', `no warning for a ${kind} in a ${scope} unit`);
    // At this level it also prints the parsed unit.
    const { stdout: parsed } = await verify('debug');
    t.match(parsed, containing(`ConditionPathExists: ${odd}/${kind === 'cluster' ? 'cluster' : 'node'}.json `));
    t.match(parsed, containing(`Environment: PATH=/bin:${odd}\n`));
    const [, command] = /Command Line: (.*)/u.exec(parsed) ?? [];
    const { stdout: words } = await runProgram('sh', ['-c', `printf '%s\\n' ${command}`]);
    t.equal(words.split('\n').at(-2), `--data-dir=${odd}`);
    for (const setting of ['KillMode: process', 'Delegate: yes', 'TimeoutStartSec: infinity'])
      t.match(parsed, containing(setting));
    if (scope !== 'system') continue;
    for (const each of [odd, '/mnt/real']) t.match(parsed, containing(`RequiresMountsFor: ${each} `));
    const { stdout: mounts } = await runProgram('systemd-escape', ['--path', '--suffix=mount', '/.d', `/.d/x-y${odd}`]);
    for (const each of mounts.trim().split(' '))
      for (const relation of ['Wants', 'After']) t.match(parsed, containing(`${relation}: ${each} `));
  }
});

await t.test('install leaves a detached cluster running, and says how to move it into the unit', async (t) => {
  t.match(await naru('up', '--detach', '--runtime=hollow', '--kv=1', '--apiservers=1', '--nodes=1'), /^0 /u);
  const { supervisorPid } = await control.status();
  t.match(await naru('service', 'install'), /^0 installed and enabled [^]*running outside the unit/u);
  t.match(await control.status(), { supervisorPid });
  t.equal(await naru('service', 'print'), `0 ${readFileSync(unitFile, 'utf8')}`);
  t.match(await naru('down'), /^0 stopped/u);
});

await t.test('up --detach points the unit at this installation, and starts it', async (t) => {
  const text = readFileSync(unitFile, 'utf8');
  writeFileSync(unitFile, text.replaceAll(main, '/removed/naru.mjs'));
  t.match(await naru('up', '--detach', '--nodes=2'), /^0 [^]*updated [^]*#token=/u);
  t.equal(readFileSync(unitFile, 'utf8'), text);
  const status = await control.status();
  t.match(status, { supervisorPid: Number(read('pid')), readyNodes: 2 });
  await eventually(() => read('notifications').includes('READY=1'));
  t.match(read('journal'), /ready in /u);
  t.notMatch(read('journal'), /terminal|Ctrl-C/u);
  t.notMatch(read('journal'), /#token=/u, "the dashboard's token is not in the journal");
  for (const { name, pid } of status.processes)
    t.notMatch(readFileSync(`/proc/${pid}/environ`, 'utf8'), 'NOTIFY_SOCKET', `${name} cannot notify systemd`);
  t.match(await naru('logs', 'supervisor'), /journalctl --unit naru-/u);
  t.match(await naru('down'), /^0 stopped/u);
});

await t.test('a unit whose cluster is not ready keeps waiting, and does not report readiness', async (t) => {
  const output = await naru('up', '--detach', '--timeout=1s', '--extra-config=scheduler.config=/absent');
  t.match(output, /^1 [^]*not ready after [^]*systemd keeps trying/u);
  await eventually(async () => {
    const { processes } = await control.status();
    return processes.every(({ role, state }) => role === 'scheduler' || state === 'running');
  });
  t.equal(read('notifications'), '');
});

await t.test("root does not install a unit for another user's cluster", async (t) => {
  chownSync(join(dataDir, 'cluster.json'), 65_534, 65_534);
  t.match(await naru('service', 'install'), /^2 .*belongs to user 65534/u);
});

await t.test('reset stops the unit and removes it', async (t) => {
  t.match(await naru('reset'), /^0 removed \S+\.service\ndeleted /u);
  t.strictSame(readdirSync(UNIT_DIR), []);
  t.notOk(existsSync(`/proc/${read('pid').trim()}`));
});
