// docs/guides/move-from-k3s.md, on a machine that is a namespace without a route out. A cluster of hollow nodes with k3s's objects and
// directories stands in for k3s, so systemctl and k3s-killall.sh are fakes.
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { ensureHelm, ensureJq, ensureKubectl } from '../../scripts/programs.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { startMachines } from '../containers/machines.ts';
import { stepsOf } from '../e2e/manual.ts';
import { GuideShell, IMAGE } from './guide-shell.ts';

const PAGE = 'docs/guides/move-from-k3s.md';
const SAVE = "Save the volumes' definitions and the Secrets";
const NOTES = 'pvc-5d1c9a52-7e0b-4c83-9f36-2b8a41d7e6c0';
const WIKI = 'pvc-0b6f3e11-52aa-4d07-8c19-e4d2a7c3b958';
const patient = { deadlineMs: 120_000 };

const { busybox } = await requireContainerd(t);
await ensureJq();
const [kubectl, helm] = [await ensureKubectl(), await ensureHelm()];
const { machines, dir } = await startMachines(t, ['server', 'laptop']);
const [storage, links] = [join(dir, 'k3s-storage'), join(dir, 'local-bin')];

const claim = (name: string, storageClassName?: string): object => ({
  apiVersion: 'v1',
  kind: 'PersistentVolumeClaim',
  metadata: { name },
  spec: { storageClassName, accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
});

/** A web server for the files of the claim of its name. */
function application(name: string, storageClassName?: string, nodeSelector?: object): readonly object[] {
  const selector = { app: name };
  const command = ['sh', '-c', 'trap exit TERM; httpd -f -h /www & wait'];
  const containers = [{ name, image: IMAGE, command, volumeMounts: [{ name, mountPath: '/www' }] }];
  const volumes = [{ name, persistentVolumeClaim: { claimName: name } }];
  const template = { metadata: { labels: selector }, spec: { nodeSelector, containers, volumes } };
  const metadata = { name };
  return [
    claim(name, storageClassName),
    { apiVersion: 'apps/v1', kind: 'Deployment', metadata, spec: { selector: { matchLabels: selector }, template } },
    { apiVersion: 'v1', kind: 'Service', metadata, spec: { selector, ports: [{ port: 80 }] } },
  ];
}

function ingress(name: string, annotations: Record<string, string> = {}): object {
  const paths = [{ path: '/', pathType: 'Prefix', backend: { service: { name: 'notes', port: { number: 80 } } } }];
  const spec = { ingressClassName: 'traefik', rules: [{ host: `${name}.example.com`, http: { paths } }] };
  return { apiVersion: 'networking.k8s.io/v1', kind: 'Ingress', metadata: { name, annotations }, spec };
}

/** A volume of k3s's provisioner. Older releases create `hostPath` volumes. */
function k3sVolume(name: string, type: 'local' | 'hostPath', claimRef: { namespace: string; name: string }): object {
  const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'In', values: ['node-1'] }];
  const path = join(storage, `${name}_${claimRef.namespace}_${claimRef.name}`);
  mkdirSync(path, { recursive: true });
  writeFileSync(join(path, 'index.html'), `${claimRef.name} from k3s\n`);
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name, annotations: { 'pv.kubernetes.io/provisioned-by': 'rancher.io/local-path' } },
    spec: {
      [type]: { path },
      accessModes: ['ReadWriteOnce'],
      capacity: { storage: '1Gi' },
      claimRef,
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
      persistentVolumeReclaimPolicy: 'Delete',
      storageClassName: 'local-path',
    },
  };
}

function write(file: string, content: object): void {
  mkdirSync(join(dir, file, '..'), { recursive: true });
  writeFileSync(join(dir, file), JSON.stringify(content));
}

const listOf = (items: readonly object[]): object => ({ apiVersion: 'v1', kind: 'List', items });

await t.test('Move from k3s', async (t) => {
  const replacements = { '/usr/local/bin': links, 'https://charts.example.com': 'http://127.0.0.1:8879' };
  const shell = await GuideShell.boot(machines, { dir, busybox, replacements });
  shell.addProgram('kubectl', `exec ${kubectl} "$@"`);
  shell.addProgram('helm', `exec ${helm} "$@"`);
  shell.addProgram('systemctl', '[ "$*" = "disable k3s" ]');
  shell.addProgram('k3s-killall.sh', 'naru down --data-dir k3s');
  const follow = async (heading: string): Promise<string> => await shell.follow(PAGE, heading);
  const pageOf = async (name: string, namespace = 'default'): Promise<string> =>
    await eventually(
      async () => await shell.type(`kubectl exec -n ${namespace} deploy/${name} -- cat /www/index.html`),
      patient,
    );
  const copyOf = (name: string): string => join(machines.dataDirOf('server'), 'node-1', 'local-volumes', name);

  await t.test('the old cluster is saved and stopped', async (t) => {
    await shell.start('k3s', '--runtime hollow --nodes 1');
    await shell.apply(
      k3sVolume(NOTES, 'local', { namespace: 'default', name: 'notes' }),
      k3sVolume(WIKI, 'hostPath', { namespace: 'wiki', name: 'wiki' }),
      ...application('notes', 'local-path'),
    );
    write('claim.json', claim('wiki', 'local-path'));
    await shell.type(`kubectl create namespace wiki && kubectl create -n wiki -f claim.json
      kubectl wait pv --all --for=jsonpath={.status.phase}=Bound --timeout=120s
      chown -R 999:998 ${storage}/${NOTES}_* && chmod 750 ${storage}/${NOTES}_*
      mkdir ${links} && touch ${links}/k3s && ln -s k3s ${links}/kubectl && ln -s k3s ${links}/ctr`);
    t.match(await follow(SAVE), containing('node/node-1 drained'));
    await follow('Stop k3s');
    t.same(readdirSync(links), ['k3s']);
  });

  await t.test("manifests and a chart run unchanged, with k3s's data", async (t) => {
    await shell.start('/var/lib/naru', '--host-node --cluster-cidr 10.42.0.0/16 --service-cidr 10.43.0.0/16');
    await shell.type('naru load busybox.tar --data-dir /var/lib/naru');
    await follow("Add k3s's classes");
    t.equal((await follow('Adopt the volumes')).match(/^copied /gmu)?.length, 2);

    const router = 'traefik.ingress.kubernetes.io/router';
    write(
      'manifests/all.json',
      listOf([
        ...application('notes', 'local-path', { 'node-role.kubernetes.io/control-plane': 'true' }),
        ...application('fresh', 'local-path'),
        ingress('notes'),
        ingress('secure', { [`${router}.tls.certresolver`]: 'letsencrypt' }),
        ingress('admin', { [`${router}.middlewares`]: 'default-login@kubernetescrd' }),
      ]),
    );
    write('wiki/Chart.yaml', { apiVersion: 'v2', name: 'wiki', version: '1.0.0' });
    // Its claim names no class, so it had local-path and now has the default of naru.
    for (const [i, each] of application('wiki').entries()) write(`wiki/templates/${i}.yaml`, each);
    write('values.yaml', {});
    await shell.type(`helm package wiki -d charts && helm repo index charts && mv wiki wiki-source
      ${busybox} httpd -p 127.0.0.1:8879 -h charts`);
    await follow('Apply your manifests');

    const curl = ['-sS', '--max-time', '3', '--write-out', '%{http_code}', machines.addressOf('server')];
    const get = async (name: string): Promise<string> =>
      await machines.within('laptop', 'curl', ...curl, '--header', `host: ${name}.example.com`);
    await eventually(async () => assert.equal(await get('notes'), 'notes from k3s\n200'), patient);
    t.match(await get('secure'), /308$/u);
    t.match(await get('admin'), /503$/u);
    t.equal(await pageOf('wiki', 'wiki'), 'wiki from k3s\n');
    t.equal(await shell.type(`kubectl exec deploy/notes -- stat -c '%u:%g %a' /www`), '999:998 750\n');
    await shell.type('kubectl rollout status deployment/fresh --timeout=120s');
  });

  await t.test('a second copy overwrites nothing, and a backup has the adopted volumes', async (t) => {
    await shell.type(`kubectl exec deploy/notes -- sh -c 'echo newer > /www/index.html'`);
    const [copy] = await stepsOf(PAGE, 'Adopt the volumes');
    t.match(await shell.type(copy.script), /^(?:FAILED .*\n){2}$/u);
    t.equal(await pageOf('notes'), 'newer\n');
    await shell.type('naru backup all.tar --volumes --data-dir /var/lib/naru');
    t.equal(await shell.type(`tar -xOf all.tar volumes/node-1/${NOTES} | tar -xO ./index.html`), 'newer\n');
  });

  await t.test("deleting a claim and its volume keeps the data, and k3s's is unchanged", async (t) => {
    await shell.type(`kubectl delete -f manifests/ && kubectl delete pv ${NOTES}
      naru reset --data-dir /var/lib/naru`);
    t.equal(readFileSync(join(copyOf(NOTES), 'index.html'), 'utf8'), 'newer\n');
    await shell.type('naru reset --volumes --data-dir /var/lib/naru');
    t.notOk(existsSync(copyOf(NOTES)));
    t.equal(readFileSync(join(storage, `${NOTES}_default_notes`, 'index.html'), 'utf8'), 'notes from k3s\n');
  });

  await t.test('the volumes of two container nodes move to a host node', async (t) => {
    const names = ['node-1', 'node-2'];
    await shell.start('.naru', '--runtime containerd --nodes 2');
    await shell.type('naru load busybox.tar --data-dir .naru');
    t.notMatch(await shell.type('kubectl get nodes'), /control-plane/u);
    await shell.apply(...names.flatMap((name) => application(name, undefined, { 'kubernetes.io/hostname': name })));
    for (const name of names)
      await shell.type(`kubectl rollout status deployment/${name} --timeout=120s
        kubectl exec deploy/${name} -- sh -c 'echo ${name} > /www/index.html'`);
    await follow(SAVE);
    await follow('Move from container nodes');
    await shell.startServer();
    await follow('Adopt the volumes');
    await shell.apply(...names.flatMap((name) => application(name)));
    for (const name of names) t.equal(await pageOf(name), `${name}\n`);
    await shell.type('naru status --check --data-dir /var/lib/naru');
  });
});
