// Runs in the virtual machine of rootless-limits.ts, whose cgroups it changes. The arguments select how the user gets a cgroup:
// `systemd`, from the user's systemd instance, or `current`, by running in a delegated one.
import { execFileSync } from 'node:child_process';
import { existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { importImages } from '../../packages/naru/src/host/containerd/containerd-images.ts';
import { clusterRoot } from '../../packages/naru/src/places/rootless/namespace-processes.ts';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';
import { onPath } from '../../scripts/programs.ts';
import { writeBusyboxImage } from '../containers/busybox-image.ts';
import { RootlessHost } from '../runtimes/rootless-host.ts';

const ROOT = '/sys/fs/cgroup';
const IMAGE = 'naru.test/busybox:1';
const patient = { deadlineMs: 600_000 };

const host = await RootlessHost.create(1_890_000);
t.teardown(async () => await host[Symbol.asyncDispose]());
const { naru, home, dataDir, uid } = host;
await writeBusyboxImage(join(home, 'busybox.tar'), { name: IMAGE, busybox: (await onPath('busybox')) ?? '' });
writeFileSync(join(ROOT, 'cgroup.subtree_control'), '+cpu +memory +pids');

/** Moves this process, and so the commands that it starts, to a new cgroup. */
function enterCgroup(name: string, owner: number): void {
  mkdirSync(join(ROOT, name), { recursive: true });
  const files = ['.', 'cgroup.procs', 'cgroup.subtree_control', 'cgroup.threads'];
  execFileSync('chown', [`${owner}:${owner}`, ...files], { cwd: join(ROOT, name) });
  writeFileSync(join(ROOT, name, 'cgroup.procs'), String(process.pid));
}

/** Starts the user's systemd instance, and continues in one of its cgroups, as a terminal does. */
async function startUserManager(): Promise<void> {
  const runtimeDir = `/run/user/${uid}`;
  execFileSync('install', ['-d', '-m', '700', '-o', String(uid), runtimeDir]);
  host.env['XDG_RUNTIME_DIR'] = runtimeDir;
  enterCgroup(`user@${uid}.service`, uid);
  host.spawn('/lib/systemd/systemd', '--user', '--unit=basic.target');
  await eventually(() => existsSync(join(runtimeDir, 'systemd', 'private')), patient);
  await eventually(async () => await host.run('systemctl', '--user', 'is-active', 'basic.target'), patient);
}

/** A static pod that records its limits and then exceeds one. It needs neither the control plane nor a pod network. */
const pod = {
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'limit' },
  spec: {
    hostNetwork: true,
    volumes: [{ name: 'home', hostPath: { path: home } }],
    containers: [
      {
        name: 'c',
        image: IMAGE,
        command: [
          'sh',
          '-c',
          'cd /sys/fs/cgroup; cat memory.max cpu.max > /home/limits; dd if=/dev/zero of=/dev/null bs=150M count=1',
        ],
        resources: { limits: { memory: '40Mi', cpu: '500m' } },
        volumeMounts: [{ name: 'home', mountPath: '/home' }],
      },
    ],
  },
};
writeFileSync(join(home, 'pod.json'), JSON.stringify(pod));

const flags = [
  '--runtime=containerd',
  '--kv=1',
  '--apiservers=1',
  '--nodes=1',
  '--timeout=40m',
  `--extra-config=kubelet.pod-manifest-path=${join(home, 'pod.json')}`,
];
const control = new ControlClient(dataDir);

for (const source of process.argv.slice(2))
  await t.test(`limits are enforced with the cgroup source ${source}`, async (t) => {
    if (source === 'systemd') await startUserManager();
    else {
      delete host.env['XDG_RUNTIME_DIR'];
      enterCgroup('delegated', uid);
    }
    rmSync(join(home, 'limits'), { force: true });
    const up = host.spawn(...host.naruCommand, 'up', ...flags);
    up.stdout.resume();
    const { processes, supervisorPid } = await eventually(async () => await control.status(), patient);
    t.match(JSON.parse(readFileSync(join(dataDir, 'cluster.json'), 'utf8')), { rootless: { cgroups: source } });
    // An emulated machine is too slow for a whole cluster.
    for (const { name, role } of processes)
      if (role !== 'kubelet' && role !== 'containerd') await control.act('kill', name);
    const runFolder = `${await clusterRoot(dataDir)}/run/naru-6440/node-1`;
    await eventually(async () => await importImages(runFolder, join(home, 'busybox.tar')), patient);
    t.pass('the image is imported');

    const limits = await eventually(
      () => /^.+\n.+\n$/u.exec(readFileSync(join(home, 'limits'), 'utf8'))?.[0] ?? false,
      patient,
    );
    t.equal(limits, `${40 << 20}\n50000 100000\n`);
    const [events = ''] = globSync(join(ROOT, '**', 'naru-6440', 'memory.events'));
    t.match(
      events,
      source === 'systemd' ? /\/user@\d+\.service\/.*\.scope\/naru-6440\//u : /\/delegated\/naru-6440\//u,
    );
    t.ok(
      await eventually(() => /^oom_kill [1-9]/mu.test(readFileSync(events, 'utf8')), patient),
      'the container is OOM-killed',
    );

    process.kill(supervisorPid, 'SIGKILL');
    await naru('reset');
    t.strictSame(
      (await host.processes()).filter(({ name }) => name !== 'systemd'),
      [],
    );
    t.strictSame(globSync(join(ROOT, '**', 'naru-6440')), []);
  });
