// docs/guides/server.md, from the installed package, on machines that are namespaces without a route out. Only systemctl is a fake.
import assert from 'node:assert/strict';
import { existsSync, globSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { removeTree } from '@naru/node';
import { eventually, runProgram } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { definitionOf, gatewayResources } from '../../packages/ingress/test/gateway-fixtures.ts';
import { ensureKubectl, ensureNetworkProgram, ensureSystemd } from '../../scripts/programs.ts';
import { writeBusyboxImage } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { startMachines } from '../containers/machines.ts';
import { stepsOf } from '../e2e/manual.ts';
import { env, pack } from '../e2e/tarball.ts';
import { fakeSystemctl } from './fake-systemctl.ts';

const IMAGE = 'docker.io/library/busybox:1.37';
const patient = { deadlineMs: 120_000 };

const { busybox } = await requireContainerd(t);
await Promise.all([ensureKubectl(), ensureSystemd()]);
await ensureNetworkProgram('ufw');
const names = ['server', 'worker', 'laptop', 'spare'];
const { machines, dir } = await startMachines(t, names);
const [server = '', worker = '', laptop = '', spare = ''] = names.map((each) => machines.addressOf(each));
const disk = join(dir, 'disk');

await t.test('Run a server', async (t) => {
  const bin = await fakeSystemctl(t, dir);
  writeFileSync(join(bin, 'sudo'), '#!/bin/sh\nexec "$@"\n', { mode: 0o755 });
  await runProgram('npm', ['install', '--global', `--prefix=${dir}`, await pack(dir)], { env, timeoutMs: 600_000 });
  await writeBusyboxImage(join(dir, 'busybox.tar'), { name: IMAGE, busybox });
  mkdirSync(join(disk, 'photos'), { recursive: true });
  for (const name of ['server', 'worker', 'spare']) {
    await machines.boot(name);
    machines.install(name, join(bin, 'naru'));
    await machines.overlaySystem(name);
  }

  const type = async (script: string, machine = 'server'): Promise<string> => {
    const adapted = script
      .replaceAll('/var/lib/naru', machines.dataDirOf(machine))
      .replaceAll('/mnt/data', disk)
      .replaceAll('192.168.1.10', server)
      .replaceAll('192.168.1.11', worker)
      .replaceAll('192.168.1.', '198.51.100.');
    const variables = [`HOME=${dir}`, `PATH=${bin}:${env['PATH']}`];
    return await machines.within(machine, 'env', '--unset=KUBECONFIG', ...variables, 'sh', '-ec', adapted);
  };
  const follow = async (heading: string, machine?: string): Promise<string> => {
    let output = '';
    for (const { script } of await stepsOf('docs/guides/server.md', heading)) output += await type(script, machine);
    return output;
  };
  const curl = async (...args: readonly string[]): Promise<string> =>
    await machines.within('laptop', 'curl', '-sS', '--fail', '--max-time', '3', ...args);
  const site = async (address = server): Promise<string> =>
    await eventually(
      async () =>
        await curl('--cacert', 'site.crt', `--resolve`, `site.example.com:443:${address}`, 'https://site.example.com/'),
      patient,
    );
  const apply = async (...items: readonly object[]): Promise<void> => {
    writeFileSync(join(dir, 'objects.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
    await type('kubectl apply -f objects.json');
  };
  /** A pod that answers with its client's address: over HTTP on `port`, and over UDP on the next port. */
  const echoPod = (name: string, port: number, spec: object, ports: readonly object[] = []): object => {
    const script = `require('http').createServer((q, s) => s.end(q.socket.remoteAddress)).listen(${port}, '0.0.0.0');
      const udp = require('dgram').createSocket('udp4').bind(${port + 1});
      udp.on('message', (_, from) => udp.send(from.address, from.port, from.address));
      process.on('SIGTERM', () => process.exit())`;
    const command = ['chroot', '/host', process.execPath, '-e', script];
    const containers = [{ name, image: IMAGE, command, ports, volumeMounts: [{ name: 'host', mountPath: '/host' }] }];
    const volumes = [{ name: 'host', hostPath: { path: '/' } }];
    return {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name, labels: { name } },
      spec: { containers, volumes, ...spec },
    };
  };

  await t.test('the cluster starts behind the firewall, with the host as its only node', async (t) => {
    await follow('Turn on the firewall');
    t.match(await follow('Start the cluster'), /^NAME +STATUS.*\nserver +Ready .*\n$/mu);
    t.equal(await type(`kubectl get node server -o jsonpath='{.status.addresses[0].address}'`), server);
    await t.rejects(curl('--insecure', `https://${server}:6443/version`), { code: 28 }, 'the API is closed');
    await type('sudo naru load busybox.tar --data-dir /var/lib/naru');
  });

  await t.test(
    'another machine reaches the application over HTTPS, and its volume is on the second disk',
    async (t) => {
      t.match(await follow('Deploy an application'), /\nHello\n$/u);
      t.equal(await site(), 'Hello\n');
      t.equal(globSync('naru-volumes/pvc-*/index.html', { cwd: disk }).length, 1);
    },
  );

  await t.test("a hostPort, a hostNetwork pod and a UDP load balancer see the client's address", async (t) => {
    const spec = {
      type: 'LoadBalancer',
      externalTrafficPolicy: 'Local',
      selector: { name: 'port' },
      ports: [{ protocol: 'UDP', port: 53, targetPort: 81 }],
    };
    await apply(
      echoPod('port', 80, {}, [{ containerPort: 80, hostPort: 8080 }]),
      echoPod('network', 8123, { hostNetwork: true }),
      { apiVersion: 'v1', kind: 'Service', metadata: { name: 'udp' }, spec },
    );
    await type('kubectl wait --for=condition=Ready pods --all --timeout=120s');
    t.equal(await eventually(async () => await curl(`http://${server}:8080/`), patient), laptop);
    await t.rejects(curl(`http://${server}:8123/`), { code: 28 }, 'ufw covers the hostNetwork pod');
    await type('sudo ufw allow 8123/tcp');
    t.equal(await eventually(async () => await curl(`http://${server}:8123/`), patient), laptop);
    const ask = `const udp = require('dgram').createSocket('udp4');
      udp.on('message', (text) => process.stdout.write(text, () => process.exit())).send('?', 53, '198.51.100.200');
      setTimeout(() => process.exit(1), 2000)`;
    t.equal(
      await eventually(async () => await machines.within('laptop', process.execPath, '-e', ask), patient),
      laptop,
    );
  });

  await t.test('the unit starts the cluster, and an upgrade keeps its containers', async (t) => {
    await follow('Back up');
    await follow('Start at boot');
    t.match(readFileSync(join(dir, 'notifications'), 'utf8'), /READY=1/u);
    t.equal(await site(), 'Hello\n');
    const containerId = async (): Promise<string> =>
      await type(`kubectl get pods -l app=site -o jsonpath='{..containerStatuses[0].state.running.startedAt}'`);
    const before = await eventually(async () => (await containerId()) || assert.fail('not running'), patient);
    await type('sudo naru upgrade --data-dir /var/lib/naru');
    t.equal(await containerId(), before);
    t.equal(await site(), 'Hello\n');
    await type('sudo naru status --check --data-dir /var/lib/naru');
  });

  await t.test("a worker joins, and its pod reaches the server's Service by name", async (t) => {
    const [command] = /^naru join .*$/mu.exec(await follow('Add a machine')) ?? assert.fail('no command');
    await type(
      `sudo ${command} --data-dir /var/lib/naru --detach; naru load busybox.tar --data-dir /var/lib/naru`,
      'worker',
    );
    await apply(echoPod('remote', 80, { nodeName: 'worker' }));
    const fetch = async (): Promise<string> => await type('kubectl exec remote -- timeout 3 wget -qO- site.default');
    t.equal(await eventually(fetch, patient), 'Hello\n');
  });

  await t.test('cluster-dns answers the machines of the cluster, and no other', async (t) => {
    await type('sudo ufw allow 6446');
    const ask = `const resolver = new (require('dns').Resolver)({ timeout: 2000, tries: 1 });
      resolver.setServers(['${server}:6446']);
      resolver.resolve4('site.default.svc.cluster.local', (error) => console.log(error?.code ?? 'answered'))`;
    const answerOn = async (name: string): Promise<string> => await machines.within(name, process.execPath, '-e', ask);
    t.same(await Promise.all(['server', 'worker', 'laptop'].map(answerOn)), ['answered\n', 'answered\n', 'ETIMEOUT\n']);
  });

  await t.test(
    'NetworkPolicies select the ingress and cluster-dns as pods, although they run on the node',
    async (t) => {
      const policy = (name: string, spec: object): object => ({
        apiVersion: 'networking.k8s.io/v1',
        kind: 'NetworkPolicy',
        metadata: { name },
        spec,
      });
      const namespaceSelector = { matchLabels: { 'kubernetes.io/metadata.name': 'kube-system' } };
      const peers = (matchLabels: object) => [{ namespaceSelector, podSelector: { matchLabels } }];
      const succeeds = async (work: Promise<string>): Promise<boolean> =>
        await work.then(
          () => true,
          () => false,
        );
      const resolves = async (pod: string): Promise<boolean> =>
        await succeeds(type(`kubectl exec ${pod} -- timeout 2 nslookup -type=a site.default.svc.cluster.local`));
      const serves = async (): Promise<boolean> =>
        await succeeds(curl('--insecure', '--resolve', `site.example.com:443:${server}`, 'https://site.example.com/'));
      const reaches = async (expected: boolean): Promise<void> =>
        await eventually(async () => {
          assert.deepEqual(await Promise.all([serves(), resolves('port'), resolves('remote')]), [
            expected,
            expected,
            expected,
          ]);
        }, patient);
      await reaches(true);
      await apply(policy('nothing', { podSelector: {}, policyTypes: ['Ingress', 'Egress'] }));
      await t.resolves(reaches(false));
      const ingress = [{ from: peers({ 'app.kubernetes.io/name': 'naru-ingress' }) }];
      const egress = [{ to: peers({ 'k8s-app': 'kube-dns' }), ports: [{ protocol: 'UDP', port: 53 }] }];
      await apply(policy('usual', { podSelector: {}, ingress, egress }));
      await t.resolves(reaches(true));
      await type('kubectl delete networkpolicies --all');
    },
  );

  await t.test('a backup names the claim whose data is on the worker', async (t) => {
    const metadata = { name: 'orders' };
    const container = {
      name: 'db',
      image: IMAGE,
      command: ['sh', '-c', 'trap exit TERM; sleep 3600 & wait'],
      volumeMounts: [{ name: 'data', mountPath: '/data' }],
    };
    const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'orders' } }];
    await apply(
      {
        apiVersion: 'v1',
        kind: 'PersistentVolumeClaim',
        metadata,
        spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } },
      },
      {
        apiVersion: 'v1',
        kind: 'Pod',
        metadata,
        spec: { nodeSelector: { 'kubernetes.io/hostname': 'worker' }, containers: [container], volumes },
      },
    );
    await eventually(async () => await type(`kubectl exec orders -- sh -c 'echo 42 > /data/count'`), patient);
    const [{ script }] = await stepsOf('docs/guides/server.md', 'Back up');
    t.match(
      await type(`exec 2>&1\n${script}`),
      /lacks the data of these claims:\n {2}default\/orders \(on worker\)\n\S/u,
    );
  });

  await t.test('an internal Gateway answers the pods of both machines, and refuses another machine', async (t) => {
    await apply(...gatewayResources.map(definitionOf));
    await eventually(async () => await type('kubectl get gatewayclass naru'), patient);
    const apiVersion = 'gateway.networking.k8s.io/v1';
    const metadata = { name: 'internal', annotations: { 'naru.dev/service-type': 'ClusterIP' } };
    const listeners = [{ name: 'http', protocol: 'HTTP', port: 80 }];
    const route = { parentRefs: [{ name: 'internal' }], rules: [{ backendRefs: [{ name: 'site', port: 80 }] }] };
    await apply(
      { apiVersion, kind: 'Gateway', metadata, spec: { gatewayClassName: 'naru', listeners } },
      { apiVersion, kind: 'HTTPRoute', metadata: { name: 'site' }, spec: route },
    );
    const port = await eventually(
      async () => (await type(`kubectl get endpoints internal-naru -o jsonpath='{..ports[0].port}'`)) || false,
      patient,
    );
    await type(`sudo ufw allow ${port}/tcp`);
    for (const pod of ['port', 'network', 'remote']) {
      const get = `kubectl exec ${pod} -- timeout 3 wget -qO- $(kubectl get gateway internal -o jsonpath='{..addresses[0].value}')`;
      t.equal(await eventually(async () => await type(get), patient), 'Hello\n', pod);
    }
    await t.rejects(curl(`http://${server}:${port}/`), /error: 403/u);
    await t.rejects(curl(`http://${server}/`), /error: 404/u);
  });

  await t.test('a machine with another name and address restores the application with its volume', async (t) => {
    await machines.wipe('server');
    await removeTree(join(disk, 'naru-volumes'));
    t.match(await follow('Restore on a new server', 'spare'), /restored the volume/u);
    await type('sudo naru load busybox.tar --data-dir /var/lib/naru', 'spare');
    t.equal(await site(spare), 'Hello\n');
    t.equal(await type(`kubectl get node server -o jsonpath='{.status.addresses[0].address}'`, 'spare'), spare);
  });

  await t.test(
    'the worker follows the server to its new address, and keeps its volume, also through a reset',
    async (t) => {
      const [token, rejoin] = await stepsOf('docs/guides/server.md', 'Bring the workers along');
      const [command] = /naru join .*$/mu.exec(await type(token.script, 'spare')) ?? assert.fail('no command');
      const script = rejoin?.script.replace(/naru join \S+ --token TOKEN --ca-hash HASH/u, command) ?? '';
      const works = async (): Promise<string> => {
        const read = `kubectl exec orders -- sh -c 'cat /data/count && timeout 3 wget -qO- site.default'`;
        return await eventually(async () => await type(read, 'spare'), patient);
      };
      const other = command.replace(/sha256:\w+/u, `sha256:${'0'.repeat(64)}`);
      await t.rejects(type(`${other} --data-dir /var/lib/naru`, 'worker'), /which has another CA/u);
      await t.rejects(type(`${command} --data-dir /var/lib/naru --detach`, 'worker'), /the node is running/u);
      await type(script, 'worker');
      t.equal(await works(), '42\nHello\n');

      t.match(
        await type('naru reset --data-dir /var/lib/naru', 'worker'),
        /kept these volumes.*\n.*\/node\/local-volumes\/pvc-/u,
      );
      await type(
        `${command} --data-dir /var/lib/naru --detach; naru load busybox.tar --data-dir /var/lib/naru`,
        'worker',
      );
      t.equal(await works(), '42\nHello\n');
    },
  );

  await t.test('status --check fails for a claim whose directory is missing', async (t) => {
    const check = async (): Promise<string> => await type('naru status --check --data-dir /var/lib/naru', 'spare');
    await eventually(check, patient);
    const [volume = ''] = globSync(join(disk, 'naru-volumes', 'pvc-*'));
    renameSync(volume, `${volume}.old`);
    await t.rejects(check(), /default\/site: \S+ is missing/u);
    renameSync(`${volume}.old`, volume);
  });

  await t.test('a reset keeps the second disk', async (t) => {
    t.match(await type('sudo naru reset --data-dir /var/lib/naru', 'spare'), /^deleted \S+\nkept the volumes in /u);
    t.equal(globSync('naru-volumes/pvc-*/index.html', { cwd: disk }).length, 1);
    t.ok(existsSync(join(disk, 'photos')));
    t.notMatch(await machines.networkStateOf('spare'), /naru|10\.96\.|10\.244\./u);
  });
});
