// Every kubectl command that talks to the API server, on hollow nodes. Those that need real pods are in clients.test.ts.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { startCluster, type ClusterObject } from '@naru/naru';
import { newSigningRequest } from '@naru/testkit';
import { clientPrograms } from '../integration/client-programs.ts';
import { appsDir } from './example-apps.ts';

const dir = t.testdir();
await using cluster = await startCluster({ nodes: 2 });
const { kubectl } = clientPrograms(cluster.kubeconfigPath, dir);

interface Step {
  /** kubectl's arguments. */
  readonly run: string;
  /** Sent to stdin as JSON. */
  readonly input?: object;
  /** It must succeed with this output. */
  readonly says?: RegExp | readonly RegExp[];
  /** It must fail with this output. */
  readonly fails?: RegExp;
}

async function runStep(t: Test, { run, input, says = [], fails }: Step): Promise<void> {
  await cluster.settle();
  const { stdout, stderr, code } = await kubectl(run, { input: JSON.stringify(input) ?? '', allowFailure: true });
  const output = `${stdout}${stderr}`;
  if (!t.equal(code === 0, fails === undefined, `kubectl ${run}`)) t.comment(output);
  for (const expected of [fails ?? says].flat()) t.match(output, expected, `kubectl ${run}`);
}

async function tour(name: string, steps: readonly Step[]): Promise<void> {
  await t.test(name, async (t) => {
    for (const step of steps) await runStep(t, step);
  });
}

const deployment = {
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name: 'web', labels: { app: 'web' } },
  spec: {
    replicas: 2,
    selector: { matchLabels: { app: 'web' } },
    template: {
      metadata: { labels: { app: 'web' } },
      spec: {
        containers: [{ name: 'main', image: 'naru.dev/hello:1', ports: [{ containerPort: 8080 }] }],
      },
    },
  },
};

await tour('discovery and cluster information', [
  { run: 'version', says: /Server Version: v1\.37/u },
  { run: 'cluster-info', says: /Kubernetes control plane.* is running at/u },
  { run: 'api-versions', says: [/^apps\/v1$/mu, /^v1$/mu] },
  { run: 'api-resources', says: [/^deployments +deploy +apps\/v1 +true +Deployment$/mu, /^pods +po +v1/mu] },
  { run: 'api-resources --api-group=apps -o wide', says: /deletecollection/u },
  {
    run: 'explain pod.spec.containers.livenessProbe',
    says: [/FIELD: livenessProbe <Probe>/u, /httpGet\t<HTTPGetAction>/u],
  },
  { run: 'explain deployment --recursive', says: /replicas\t<integer>/u },
  { run: 'get --raw /healthz', says: /^ok$/u },
  { run: 'get nodes -o wide', says: /Ready/u },
  { run: 'wait --for=condition=Ready nodes --all --timeout=60s', says: /condition met/u },
  { run: 'config view', says: /server: https:/u },
  { run: 'config current-context', says: /./u },
  { run: 'config get-contexts', says: /CURRENT/u },
  { run: 'auth whoami', says: /admin/u },
]);

await tour('create, apply, diff and expose', [
  { run: 'create namespace tour', says: /namespace\/tour created/u },
  { run: 'config set-context --current --namespace=tour', says: /modified/u },
  { run: 'apply -f - --validate=strict', input: deployment, says: /deployment\.apps\/web created/u },
  { run: 'apply -f -', input: deployment, says: /unchanged/u },
  { run: 'apply -f - --validate=strict', input: { ...deployment, spek: 1 }, fails: /unknown field "spek"/u },
  { run: 'rollout status deployment/web --timeout=60s', says: /successfully rolled out/u },
  {
    run: 'diff -f -',
    input: { ...deployment, spec: { ...deployment.spec, replicas: 3 } },
    fails: /\+ {2}replicas: 3/u,
  },
  {
    run: 'apply --server-side --force-conflicts -f -',
    input: { ...deployment, metadata: { name: 'web', labels: { app: 'web', tier: 'front' } } },
    says: /serverside-applied/u,
  },
  { run: 'apply view-last-applied deployment/web', says: /replicas: 2/u },
  { run: 'create configmap settings --from-literal=a=1 --from-literal=b=2', says: /created/u },
  { run: 'create configmap dry --from-literal=a=1 --dry-run=server -o name', says: /^configmap\/dry\n/u },
  { run: 'create secret generic secret --from-literal=password=x', says: /created/u },
  { run: 'create serviceaccount robot', says: /created/u },
  { run: 'create token robot', says: /^eyJ/u },
  { run: 'create quota quota --hard=pods=50', says: /created/u },
  { run: 'create role reader --verb=get,list --resource=pods', says: /created/u },
  { run: 'create rolebinding reader --role=reader --serviceaccount=tour:robot', says: /created/u },
  { run: 'create clusterrole tour-reader --verb=get --resource=nodes', says: /created/u },
  { run: 'create clusterrolebinding tour-reader --clusterrole=tour-reader --user=jane', says: /created/u },
  { run: 'create job once --image=x -- true', says: /created/u },
  { run: "create cronjob later --image=x --schedule='0 0 1 1 *' -- true", says: /created/u },
  { run: 'create poddisruptionbudget budget --selector=app=web --min-available=1', says: /created/u },
  { run: 'create priorityclass tour-high --value=1000', says: /created/u },
  { run: 'create ingress site --class=naru --rule=example.com/*=web:80', says: /created/u },
  { run: 'create service clusterip plain --tcp=80:8080', says: /created/u },
  { run: 'expose deployment web --port=80 --target-port=8080', says: /service\/web exposed/u },
  { run: 'wait --for=condition=Complete job/once --timeout=60s', says: /condition met/u },
]);

await tour('get and describe', [
  {
    run: 'get all',
    says: [/pod\/web-/u, /service\/web/u, /deployment\.apps\/web/u, /job\.batch\/once/u, /cronjob\.batch\/later/u],
  },
  { run: 'get pods -o wide --show-labels', says: [/NODE/u, /app=web/u] },
  { run: 'get pods -o name', says: /^pod\/web-/mu },
  { run: 'get pods -o json', says: /"kind": "List"/u },
  { run: 'get deployment web -o yaml', says: /^kind: Deployment$/mu },
  { run: "get deployment web -o jsonpath='{.spec.replicas}'", says: /^2/u },
  { run: "get pods -o 'go-template={{range .items}}{{.metadata.name}} {{end}}'", says: /web-/u },
  { run: 'get pods -o custom-columns=NAME:.metadata.name,NODE:.spec.nodeName', says: /^NAME +NODE$/mu },
  { run: 'get pods -l app=web --sort-by=.metadata.name', says: /web-/u },
  { run: 'get pods --field-selector=status.phase=Running', says: /web-/u },
  { run: 'get deployments,services -A', says: /kubernetes/u },
  { run: 'get pods --chunk-size=1', says: /web-/u },
  { run: 'get nothing', fails: /the server doesn't have a resource type "nothing"/u },
  { run: 'describe deployment web', says: [/Replicas: +2 desired/u, /ScalingReplicaSet/u] },
  { run: 'describe pods -l app=web', says: [/Status: +Running/u, /Scheduled/u] },
  { run: 'describe nodes', says: [/Allocated resources/u, /Non-terminated Pods/u] },
  { run: 'describe service web', says: /Endpoints: +127\./u },
  {
    run: 'describe namespace/tour configmap/settings secret/secret serviceaccount/robot quota/quota role/reader rolebinding/reader job/once cronjob/later pdb/budget ingress/site priorityclass/tour-high clusterrole/tour-reader clusterrolebinding/tour-reader',
    says: /Name: +tour/u,
  },
  { run: 'events', says: /ScalingReplicaSet/u },
  { run: 'get events --sort-by=.lastTimestamp', says: /ScalingReplicaSet/u },
]);

await tour('updates, rollouts, authorization checks and node maintenance', [
  { run: 'label deployment web stage=one', says: /labeled/u },
  { run: 'label deployment web stage=two', fails: /already has a value/u },
  { run: 'label deployment web stage=two --overwrite', says: /labeled/u },
  { run: 'annotate deployment web note=hello', says: /annotated/u },
  { run: `patch deployment web -p '{"spec":{"minReadySeconds":1}}'`, says: /patched/u },
  { run: `patch deployment web --type=merge -p '{"metadata":{"labels":{"stage":null}}}'`, says: /patched/u },
  {
    run: `patch deployment web --type=json -p '[{"op":"replace","path":"/spec/minReadySeconds","value":0}]'`,
    says: /patched/u,
  },
  { run: `patch deployment web --subresource=scale --type=merge -p '{"spec":{"replicas":2}}'`, says: /patched/u },
  { run: 'scale deployment web --replicas=3', says: /scaled/u },
  { run: 'scale deployment web --current-replicas=9 --replicas=1', fails: /Expected replicas to be 9, was 3/u },
  { run: 'autoscale deployment web --min=1 --max=5 --cpu-percent=80', says: /autoscaled/u },
  { run: 'describe hpa web', says: /Min replicas: +1/u },
  { run: 'delete hpa web', says: /deleted/u },
  { run: 'set image deployment/web main=naru.dev/hello:2', says: /image updated/u },
  { run: 'set env deployment/web MODE=tour', says: /env updated/u },
  { run: 'set resources deployment/web --requests=cpu=10m', says: /resource requirements updated/u },
  { run: 'set serviceaccount deployment/web robot', says: /serviceaccount updated/u },
  { run: 'set selector service/plain app=web', says: /selector updated/u },
  { run: 'set subject rolebinding/reader --user=jane', says: /subjects updated/u },
  { run: 'rollout status deployment/web --timeout=60s', says: /successfully rolled out/u },
  { run: 'rollout history deployment/web', says: /REVISION/u },
  { run: 'rollout pause deployment/web', says: /paused/u },
  { run: 'rollout resume deployment/web', says: /resumed/u },
  { run: 'rollout undo deployment/web', says: /rolled back/u },
  { run: 'rollout restart deployment/web', says: /restarted/u },
  { run: 'rollout status deployment/web --timeout=60s', says: /successfully rolled out/u },
  {
    run: 'replace -f -',
    input: { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'settings', namespace: 'tour' }, data: { a: '9' } },
    says: /replaced/u,
  },
  { run: "get configmap settings -o jsonpath='{.data.a}'", says: /^9/u },
  { run: 'auth can-i create pods', says: /^yes/u },
  { run: 'auth can-i create pods --as=system:serviceaccount:tour:robot', fails: /^no/u },
  { run: 'auth can-i --list --as=jane', says: /nodes/u },
  { run: 'taint nodes node-2 tour=1:NoSchedule', says: /tainted/u },
  { run: 'taint nodes node-2 tour-', says: /untainted/u },
  { run: 'cordon node-2', says: /cordoned/u },
  { run: 'drain node-2 --ignore-daemonsets --delete-emptydir-data --force --timeout=60s', says: /drained/u },
  { run: 'get pods -A --field-selector=spec.nodeName=node-2,status.phase=Running -o name', says: /^$/u },
  { run: 'uncordon node-2', says: /uncordoned/u },
  { run: 'cluster-info dump --namespaces=tour', says: /"kind": "PodList"/u },
]);

await t.test('edit applies the edited file', async (t) => {
  const editor = join(dir, 'editor.sh');
  await writeFile(editor, '#!/bin/sh\nsed -i "s/a: \\"9\\"/a: \\"10\\"/" "$1"\n', { mode: 0o755 });
  await kubectl('edit configmap settings', { env: { KUBE_EDITOR: editor } });
  t.equal((await kubectl('get configmap settings -o jsonpath={.data.a}')).stdout, '10');
});

await t.test('certificate approves and denies requests, and a signed certificate authenticates', async (t) => {
  const jane = await newSigningRequest([{ CN: ['jane'] }, { O: ['devs'] }]);
  await writeFile(join(dir, 'k'), jane.key);
  const csr = (name: string): object => ({
    apiVersion: 'certificates.k8s.io/v1',
    kind: 'CertificateSigningRequest',
    metadata: { name },
    spec: {
      request: jane.request,
      signerName: 'kubernetes.io/kube-apiserver-client',
      usages: ['client auth'],
    },
  });
  for (const name of ['jane', 'joe']) await kubectl('apply -f -', { input: JSON.stringify(csr(name)) });
  t.match((await kubectl('certificate approve jane')).stdout, /approved/u);
  t.match((await kubectl('certificate deny joe')).stdout, /denied/u);
  t.match((await kubectl('get csr')).stdout, /jane .*Approved[\s\S]*joe .*Denied/u);
  await kubectl('wait csr/jane --for=jsonpath={.status.certificate} --timeout=60s');
  const { stdout: certificate } = await kubectl('get csr jane -o jsonpath={.status.certificate}');
  await writeFile(join(dir, 'jane.crt'), Buffer.from(certificate, 'base64'));
  await kubectl(`config set-credentials jane --client-certificate='${dir}/jane.crt' --client-key='${dir}/k'`);
  const { stdout: whoami } = await kubectl('auth whoami --user=jane');
  t.match(whoami, /Username +jane\nGroups +\[devs system:authenticated\]/u);
});

await tour('delete', [
  { run: 'run busy --image=x', says: /created/u },
  { run: 'delete pod busy --grace-period=1', says: /deleted/u },
  { run: 'delete deployment,service -l app=web', says: /deleted/u },
  {
    run: 'delete -f -',
    input: { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'settings' } },
    says: /deleted/u,
  },
  { run: 'delete clusterrole/tour-reader clusterrolebinding/tour-reader priorityclass/tour-high', says: /deleted/u },
  { run: 'kustomize /nowhere', fails: /./u },
  { run: 'delete namespace tour --timeout=60s', says: /deleted/u },
]);

await t.test('apply creates the objects of examples/apps, and changes none of them the second time', async (t) => {
  await using frozen = await startCluster({ time: 'frozen' });
  const { kubectl } = clientPrograms(frozen.kubeconfigPath, t.testdir());
  const { stderr } = await kubectl(`apply -f '${appsDir}'`, { allowFailure: true });
  // As on any cluster, custom resources need a second apply. Fields that naru ignores get a warning.
  const expected = /ensure CRDs are installed first|^resource mapping not found|^Warning: \S+ has no effect: /u;
  t.strictSame(
    stderr.split('\n').filter((line) => line !== '' && !expected.test(line)),
    ['Warning: spec.externalIPs is deprecated and may no longer be implemented in some clusters'],
  );
  await frozen.settle();
  await kubectl(`apply ${[...stderr.matchAll(/ from "([^"]+)"/gu)].map(([, file]) => `-f '${file}'`).join(' ')}`);

  // kubectl prints `configured` for some unchanged objects, because it compares lists without their defaults.
  const versions = async (): Promise<readonly string[]> => {
    await frozen.settle();
    const { items } = JSON.parse((await kubectl(`get -f '${appsDir}' -o json`)).stdout) as {
      readonly items: readonly ClusterObject[];
    };
    return items.map(({ kind, metadata }) => `${kind} ${metadata.name} ${metadata.resourceVersion}`);
  };
  const before = await versions();
  t.ok(before.length > 150, `${before.length} objects`);
  await kubectl(`apply -f '${appsDir}'`);
  t.strictSame(await versions(), before);
});
