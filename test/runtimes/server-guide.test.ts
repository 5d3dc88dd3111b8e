// docs/guides/server.md, with the Debian package, on fresh Debian 12 systems that run systemd in namespaces without a route out.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { chmodSync, existsSync, globSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { removeTree } from '@naru/node';
import { eventually, runProgram } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { definitionOf, gatewayResources } from '../../packages/ingress/test/gateway-fixtures.ts';
import { buildDebianPackage, dependencies, recommendations } from '../../scripts/debian/package.ts';
import { ensureKubectl } from '../../scripts/programs.ts';
import { writeBusyboxImage } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { ADMIN, ensureDebianRoot } from '../containers/debian-root.ts';
import { startMachines } from '../containers/machines.ts';
import { stepsOf } from '../e2e/manual.ts';

const PAGE = 'docs/guides/server.md';
const IMAGE = 'docker.io/library/busybox:1.37';
const NODE = '/usr/lib/naru/node/bin/node';
const patient = { deadlineMs: 120_000 };

const { busybox } = await requireContainerd(t);
const kubectl = await ensureKubectl();
const image = await ensureDebianRoot([...dependencies, ...recommendations, 'ufw', 'curl']);
const names = ['server', 'worker', 'laptop', 'spare'];
const { machines, dir } = await startMachines(t, names);
const [server = '', worker = '', laptop = '', spare = ''] = names.map((each) => machines.addressOf(each));
const ipv6Of = (machine: string): string => `2001:db8::${names.indexOf(machine) + 1}`;
const disk = join(dir, 'disk');

async function addIpv6(machine: string): Promise<void> {
  await runProgram('ip', [
    '-n',
    machines.namespaceOf(machine),
    'address',
    'add',
    `${ipv6Of(machine)}/64`,
    'dev',
    'eth0',
    'nodad',
  ]);
}

async function boot(machine: string): Promise<void> {
  await machines.boot(machine, image, async () => await addIpv6(machine));
  await eventually(
    async () => await machines.within(machine, 'systemctl', 'is-active', 'systemd-user-sessions'),
    patient,
  );
}

/** The second disk takes a while to appear, and the boot does not wait for it. The laptop stands in for dl.k8s.io. */
async function setUp(machine: string): Promise<void> {
  await boot(machine);
  const script = `
    printf '[Unit]\\nDefaultDependencies=no\\n[Service]\\nType=oneshot\\nRemainAfterExit=yes\\nExecStart=sleep 5\\n' > /etc/systemd/system/spin-up.service
    echo '${disk} /mnt/data none bind,nofail,x-systemd.requires=spin-up.service' >> /etc/fstab
    systemctl daemon-reload
    mount --mkdir /mnt/data
    echo '${laptop} dl.k8s.io' >> /etc/hosts
    cat download.crt >> /usr/local/share/ca-certificates/download.crt
    update-ca-certificates
    echo 'APT::Get::Assume-Yes "true"; Acquire::Retries "0";' > /etc/apt/apt.conf.d/99test
    ! command -v node`;
  await machines.within(machine, 'sh', '-ec', script);
}

await t.test('Run a server', async (t) => {
  chmodSync(dir, 0o777);
  const first = await buildDebianPackage(dir);
  await writeBusyboxImage(join(dir, 'busybox.tar'), { name: IMAGE, busybox });
  mkdirSync(join(disk, 'photos'), { recursive: true });
  const certificate = `req -x509 -newkey rsa:2048 -nodes -keyout download.key -out download.crt -subj /CN=dl.k8s.io`;
  await runProgram('openssl', certificate.split(' '), { cwd: dir });
  const serve = `const fs = require('fs');
    require('https').createServer({ key: fs.readFileSync('download.key'), cert: fs.readFileSync('download.crt') },
      (_, response) => fs.createReadStream(process.argv[1]).pipe(response)).listen(443, () => console.log())`;
  const downloads = machines.spawn('laptop', process.execPath, '-e', serve, kubectl);
  t.teardown(() => void downloads.kill());
  await once(downloads.stdout, 'data');
  await addIpv6('laptop');
  await setUp('server');

  /** Runs a script in a login session of the machine's administrator, in the directory that all machines share. */
  const type = async (script: string, machine = 'server'): Promise<string> => {
    const adapted = script
      .replaceAll('192.168.1.10', server)
      .replaceAll('192.168.1.11', worker)
      .replaceAll('s3:https://s3.example.com/my-bucket', '/mnt/data/repository');
    const session = [
      '--quiet',
      '--wait',
      '--pipe',
      '--collect',
      '--same-dir',
      `--uid=${ADMIN}`,
      '--property=PAMName=login',
    ];
    // systemd-run would expand the script's variables.
    const run = [
      'sh',
      '-c',
      'echo "$0" | base64 -d > ~/script; exec sh -e ~/script'.replace('$', '$$$$'),
      btoa(adapted),
    ];
    return await machines.within(machine, 'systemd-run', ...session, ...run);
  };
  const unused = new Set((await stepsOf(PAGE)).map(({ script }) => script));
  const follow = async (heading: string, machine?: string): Promise<string> => {
    let output = '';
    for (const { script } of await stepsOf(PAGE, heading)) {
      output += await type(script, machine);
      unused.delete(script);
    }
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
    const command = ['chroot', '/host', NODE, '-e', script];
    const containers = [{ name, image: IMAGE, command, ports, volumeMounts: [{ name: 'host', mountPath: '/host' }] }];
    const volumes = [{ name: 'host', hostPath: { path: '/' } }];
    return {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name, labels: { name } },
      spec: { containers, volumes, ...spec },
    };
  };

  await t.test('two commands give a server, which other commands find', async (t) => {
    t.match(await follow('Start the server'), /^ready in [\d.]+ s\. The server starts at each boot\.$/mu);
    t.equal(await type('systemctl is-active naru; systemctl is-enabled naru'), 'active\nenabled\n');
    t.match(await type('sudo naru status --check'), /^kubelet-1 .* running /mu);
    await t.rejects(type('naru status'), /For the cluster in \/var\/lib\/naru, use sudo/u);
    await t.rejects(type('mkdir -p ~/project/.naru; cd ~/project; sudo naru status'), /running in \S+project\/\.naru/u);
    t.match(await type('sudo naru reset 2>&1'), /^nothing to delete.*\n.*only if --data-dir names it/u);
    t.match(await type('sudo naru server'), /already running/u);
    const overlay = 'cd /srv; mkdir l u w o; mount -t overlay -o lowerdir=l,upperdir=u,workdir=w overlay o';
    await t.rejects(type(`sudo sh -ec '${overlay}'; sudo naru server --data-dir /srv/o`), /is on overlayfs/u);
    await follow('Change options');
  });

  await t.test('the host is the only node, and the firewall closes the API', async (t) => {
    t.match(await follow('Install kubectl'), /^NAME +STATUS.*\nserver +Ready +control-plane .*\n$/mu);
    t.equal(await type(`kubectl get node server -o jsonpath='{.status.addresses[0].address}'`), server);
    await follow('Turn on the firewall');
    await t.rejects(curl('--insecure', `https://${server}:6443/version`), { code: 28 }, 'the API is closed');
    await type('sudo naru load busybox.tar');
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
      udp.on('message', (text) => process.stdout.write(text, () => process.exit())).send('?', 53, '${server}');
      setTimeout(() => process.exit(1), 2000)`;
    t.equal(
      await eventually(async () => await machines.within('laptop', process.execPath, '-e', ask), patient),
      laptop,
    );
  });

  await t.test('after a reboot, the server waits for its disk, and answers over IPv4 and IPv6', async (t) => {
    await follow('Back up');
    await machines.shutDown('server');
    await boot('server');
    t.equal(await site(), 'Hello\n');
    t.equal(await site(`[${ipv6Of('server')}]`), 'Hello\n');
    const timeOf = async (unit: string, property: string): Promise<number> =>
      Number(await type(`systemctl show --value --property=${property}TimestampMonotonic ${unit}`));
    const mounted = await timeOf('mnt-data.mount', 'ActiveEnter');
    t.ok(mounted > 0 && mounted < (await timeOf('naru', 'ExecMainStart')));
  });

  await t.test('a newer package restarts the processes, and no container', async (t) => {
    const script = `dpkg-deb --raw-extract "$0" newer; mv "$0" older.deb
      sed -i 's/^Version: .*/&.1/' newer/DEBIAN/control
      dpkg-deb -Znone --build newer .; rm -r newer`;
    await runProgram('sh', ['-ec', script, first], { cwd: dir });
    await eventually(async () => await type('kubectl wait --for=condition=Ready pods --all'), patient);
    const containers = async (): Promise<string> =>
      await type(`pgrep -x 'httpd|pause'; kubectl get pods -o jsonpath='{..containerID} {..restartCount}'`);
    const before = await containers();
    t.match(await follow('Upgrade'), /^all \d+ processes run /mu);
    t.equal(await containers(), before);
    t.equal(await site(), 'Hello\n');
    await type('sudo naru status --check');
    t.equal(
      await type(
        `sudo sh -c 'grep -ls "/usr/lib/naru/.* (deleted)" $(pgrep -f "^/usr/lib/naru/.*mjs" | sed "s,.*,/proc/&/maps,")' || true`,
      ),
      '',
      'no process runs the old files',
    );
  });

  await t.test(
    "a worker joins with the printed command, and after a power cut reaches the server's Service",
    async (t) => {
      const [command] = /^sudo naru join .*$/mu.exec(await follow('Add a machine')) ?? assert.fail('no command');
      await setUp('worker');
      await type(`sudo apt install ./naru_*.deb; ${command}; sudo naru load busybox.tar`, 'worker');
      await machines.powerOff('worker');
      await boot('worker');
      await apply(echoPod('remote', 80, { nodeName: 'worker' }));
      const fetch = async (): Promise<string> => await type('kubectl exec remote -- timeout 3 wget -qO- site.default');
      t.equal(await eventually(fetch, patient), 'Hello\n');
    },
  );

  await t.test('cluster-dns answers the machines of the cluster, and no other', async (t) => {
    await type('sudo ufw allow 6446');
    const ask = `const resolver = new (require('dns').Resolver)({ timeout: 2000, tries: 1 });
      resolver.setServers(['${server}:6446']);
      resolver.resolve4('site.default.svc.cluster.local', (error) => console.log(error?.code ?? 'answered'))`;
    const answerOn = async (name: string): Promise<string> =>
      await machines.within(name, name === 'laptop' ? process.execPath : NODE, '-e', ask);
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

  await t.test('a backup has the claim whose data is on the worker', async (t) => {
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
    t.match(await type('sudo naru backup --rotate'), /^default\/orders on worker: 3 B, /mu);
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
    await machines.powerOff('server');
    await setUp('spare');
    await type('sudo apt install ./naru_*.deb', 'spare');
    await removeTree(join(disk, 'naru-volumes'));
    await type((await stepsOf(PAGE, 'Back up'))[0].script, 'spare');
    const restored = await follow('Restore on a new server', 'spare');
    t.match(restored, /^restored default\/site on server/mu);
    t.notMatch(restored, /counts as lost/u, 'the worker answers, and keeps its volume');
    await type('sudo naru load busybox.tar', 'spare');
    await follow('Install kubectl', 'spare');
    await machines.shutDown('spare');
    await boot('spare');
    t.equal(await site(spare), 'Hello\n');
    t.equal(await type(`kubectl get node server -o jsonpath='{.status.addresses[0].address}'`, 'spare'), spare);
  });

  await t.test(
    'the worker follows the server to its new address, and keeps its volume, also through a reset',
    async (t) => {
      const [token, rejoin] = await stepsOf(PAGE, 'Bring the workers along');
      const [command] = /sudo naru join .*$/mu.exec(await type(token.script, 'spare')) ?? assert.fail('no command');
      const script =
        rejoin?.script.replace(/sudo naru join \S+ --token TOKEN --ca-hash HASH --service/u, command) ?? '';
      for (const each of [token, rejoin]) unused.delete(each?.script ?? '');
      const works = async (): Promise<string> => {
        const read = `kubectl exec orders -- sh -c 'cat /data/count && timeout 3 wget -qO- site.default'`;
        return await eventually(async () => await type(read, 'spare'), patient);
      };
      const other = command.replace(/sha256:\w+/u, `sha256:${'0'.repeat(64)}`);
      await t.rejects(type(other, 'worker'), /which has another CA/u);
      await t.rejects(type(command, 'worker'), /the node is running/u);
      await type(script, 'worker');
      t.equal(await works(), '42\nHello\n');

      t.match(
        await type('sudo naru reset --data-dir /var/lib/naru', 'worker'),
        /kept these volumes.*\n.*\/node\/local-volumes\/pvc-/u,
      );
      await type(`${command}; sudo naru load busybox.tar`, 'worker');
      t.equal(await works(), '42\nHello\n');
    },
  );

  await t.test('status --check fails for a claim whose directory is missing', async (t) => {
    const check = async (): Promise<string> => await type('sudo naru status --check', 'spare');
    await eventually(check, patient);
    const [volume = ''] = globSync(join(disk, 'naru-volumes', 'pvc-*'));
    renameSync(volume, `${volume}.old`);
    await t.rejects(check(), /default\/site: \S+ is missing/u);
    renameSync(`${volume}.old`, volume);
  });

  await t.test('removing the package stops the server, and keeps its data', async (t) => {
    await follow('Remove naru', 'spare');
    t.equal(
      await type(
        `pgrep -l 'httpd|pause|containerd-shim|MainThread|node' || true; ls /etc/systemd/system | grep naru || true`,
        'spare',
      ),
      '',
    );
    t.notMatch(await machines.networkStateOf('spare'), /naru|10\.96\.|10\.244\./u);
    await type('sudo apt purge naru; sudo apt install ./naru_*.deb; sudo naru service install', 'spare');
    t.equal(await site(spare), 'Hello\n');
    t.strictSame([...unused], [], "all of the guide's commands have run");
  });

  await t.test('a reset keeps the second disk', async (t) => {
    t.match(await type('sudo naru reset --data-dir /var/lib/naru', 'spare'), /^deleted \S+\nkept the volumes in /mu);
    t.equal(globSync('naru-volumes/pvc-*/index.html', { cwd: disk }).length, 1);
    t.ok(existsSync(join(disk, 'photos')));
    t.notMatch(await machines.networkStateOf('spare'), /naru|10\.96\.|10\.244\./u);
  });

  await t.test('a restore that leaves out the pool waits, so that the user can give it back', async (t) => {
    const pool = '--load-balancer-pool 198.51.100.200-198.51.100.201';
    const reset = 'sudo naru reset --data-dir /var/lib/naru';
    await type(`sudo naru server ${pool}; sudo naru backup pool.tar --full; ${reset}`, 'spare');
    const output = await type(`${reset}; sudo naru restore pool.tar --force --service 2>&1`, 'worker');
    t.match(output, /Start the cluster with `sudo naru up --detach`[^]*has no load balancer pool/u);
    t.equal(await type('systemctl is-enabled naru; systemctl is-active naru || true', 'worker'), 'enabled\ninactive\n');
    t.equal(await type(`sudo naru up --detach ${pool} > /dev/null; systemctl is-active naru`, 'worker'), 'active\n');
  });

  await t.test('with the package, a cluster without root runs images', async (t) => {
    const script = `cd; naru up --detach --compact --nodes 1; naru load ${dir}/busybox.tar
      export KUBECONFIG=.naru/admin.kubeconfig
      kubectl run test --image=${IMAGE} --restart=Never -- echo from busybox
      kubectl wait pod/test --for=jsonpath={.status.phase}=Succeeded --timeout=120s
      kubectl logs test`;
    t.match(await type(script, 'spare'), /^Runtime: containerd[^]*^from busybox$/mu);
  });
});
