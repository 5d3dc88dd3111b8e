// The checks that a node applies to pods. test/interop/kubelets/lifecycle-cases.ts compares them with Kubernetes' kubelet.
import t from '@naru/testkit/tap';
import type { Container, Node, Pod, PodSpec } from '@naru/api';
import { admit, competesWithOthers, refuseAppArmor, refuseOperatingSystem } from '../src/plan/admit.ts';
import { containerSecurityContext, sandboxSecurityContext } from '../src/plan/security-context.ts';
import { staticPod } from '../src/plan/static-pod.ts';
import { refuseSysctls, sysctlPatternProblem } from '../src/plan/sysctl-allowlist.ts';
import type { Image } from '../src/runtime-service.ts';

type ContainerPort = NonNullable<Container['ports']>[number];

const container = { name: 'c', image: 'a' };
const podOf = (spec: Partial<PodSpec>, metadata: Pod['metadata'] = {}): Pod => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'p', ...metadata },
  spec: { containers: [container], ...spec },
});
const options = { userNamespace: { mode: 'NODE' }, seccompProfileRoot: '' } as const;
const contextOf = (pod: Pod, own: Container = container, image: Image = { id: 'a' }) =>
  containerSecurityContext(pod, own, { ...options, image });

await t.test("a sysctl must be safe or allowed, and not in one of the host's namespaces", async (t) => {
  const allowed = ['kernel/msgmax', 'net.core.*', 'kernel.shm*'];
  const refusal = (name: string, spec: Partial<PodSpec> = {}): string | undefined =>
    refuseSysctls(podOf({ ...spec, securityContext: { sysctls: [{ name, value: '1' }] } }), allowed)?.message;
  for (const name of [
    'net.ipv4.tcp_rmem',
    'net/ipv4/tcp_syncookies',
    'kernel.msgmax',
    'net.core.somaxconn',
    'kernel.shmmax',
  ])
    t.equal(refusal(name), undefined, name);
  for (const name of ['kernel.msgmni', 'net.corex', 'net.ipv4.tcp_rmem2', 'vm.swappiness'])
    t.equal(refusal(name), `forbidden sysctl: "${name}" not allowlisted`);
  t.equal(
    refusal('net.core.somaxconn', { hostNetwork: true }),
    'forbidden sysctl: "net.core.somaxconn" not allowed with host Net enabled',
  );
  t.equal(
    refusal('kernel.msgmax', { hostIPC: true }),
    'forbidden sysctl: "kernel.msgmax" not allowed with host IPC enabled',
  );
  t.equal(refusal('kernel.msgmax', { hostNetwork: true }), undefined);
});

await t.test('--seccomp-default applies only to containers without a profile', async (t) => {
  const profileOf = (pod: Pod): unknown =>
    containerSecurityContext(pod, container, { ...options, image: { id: 'a' }, seccompDefault: true }).seccomp
      ?.profileType;
  t.equal(profileOf(podOf({})), 'RuntimeDefault');
  t.equal(profileOf(podOf({ securityContext: { seccompProfile: { type: 'Unconfined' } } })), 'Unconfined');
  t.equal(contextOf(podOf({})).seccomp?.profileType, 'Unconfined');
});

await t.test('only namespaced sysctls can be allowed', async (t) => {
  for (const pattern of ['net.*', 'net/core/*', 'kernel.msg*', 'kernel.sem', 'fs.mqueue.*'])
    t.equal(sysctlPatternProblem(pattern), undefined, pattern);
  for (const pattern of ['*', 'net*', 'kernel.*', 'vm.swappiness'])
    t.equal(sysctlPatternProblem(pattern), 'is not known to be namespaced', pattern);
  for (const pattern of ['', 'net.*.x', 'net..a', 'Net.a'])
    t.equal(sysctlPatternProblem(pattern), 'must be the name of a sysctl, or a prefix followed by *', pattern);
});

await t.test('a pod for another operating system is rejected', async (t) => {
  const label = (os: string): Pod => podOf({}, { labels: { 'kubernetes.io/os': os } });
  t.equal(refuseOperatingSystem(podOf({ os: { name: 'windows' } }))?.reason, 'PodOSNotSupported');
  t.equal(refuseOperatingSystem(label('windows'))?.reason, 'PodOSSelectorNodeLabelDoesNotMatch');
  for (const pod of [podOf({}), podOf({ os: { name: 'linux' } }), label('linux')])
    t.equal(refuseOperatingSystem(pod), undefined);
});

await t.test(
  "the runtime gets the AppArmor profile of the container, its annotation or the pod, which needs the host's support",
  async (t) => {
    const annotated = (value: string) => ({
      annotations: { 'container.apparmor.security.beta.kubernetes.io/c': value },
    });
    const ofPod = { securityContext: { appArmorProfile: { type: 'RuntimeDefault' } } };
    const unconfined = { ...container, securityContext: { appArmorProfile: { type: 'Unconfined' } } };
    t.same(contextOf(podOf(ofPod)).apparmor, { profileType: 'RuntimeDefault' });
    t.same(contextOf(podOf(ofPod, annotated('localhost/x'))).apparmor, { profileType: 'Localhost', localhostRef: 'x' });
    t.same(contextOf(podOf(ofPod, annotated('localhost/x')), unconfined).apparmor, { profileType: 'Unconfined' });
    t.equal(contextOf(podOf({})).apparmor, undefined);
    for (const pod of [
      podOf(ofPod),
      podOf({}, annotated('runtime/default')),
      podOf({ initContainers: [{ ...container, ...ofPod }] }),
    ])
      t.equal(refuseAppArmor(pod)?.reason, 'AppArmor');
    for (const pod of [podOf({}), podOf({ containers: [unconfined] }), podOf({}, annotated('unconfined'))])
      t.equal(refuseAppArmor(pod), undefined);
  },
);

await t.test('the runtime never gets a group without a user', async (t) => {
  const pod = podOf({ securityContext: { runAsGroup: 2000 } });
  t.match(contextOf(pod), { runAsUser: { value: 0 }, runAsGroup: { value: 2000 } });
  t.same(contextOf(pod, container, { id: 'a', uid: 5 }).runAsUser, { value: 5 });
  const { runAsUser, runAsUsername } = contextOf(pod, container, { id: 'a', username: 'www' });
  t.same([runAsUser, runAsUsername], [undefined, 'www']);
  t.equal(sandboxSecurityContext(pod, options).runAsGroup, undefined);
});

await t.test("a static pod is validated with the API's rules", async (t) => {
  const read = (manifest: object) => (): Pod => staticPod(manifest, { nodeName: 'n1', hash: 'abc' });
  const invalid: readonly (readonly [object, RegExp])[] = [
    [
      podOf({ restartPolicy: 'always', containers: [{ name: 'Web_1', image: 'a' }] }),
      /spec\.containers\[0\]\.name: Invalid value: "Web_1".*spec\.restartPolicy: Unsupported value: "always"/u,
    ],
    [
      podOf({ containers: [{ ...container, volumeMounts: [{ name: 'v', mountPath: '/v' }] }] }),
      /volumeMounts\[0\]\.name: Not found/u,
    ],
    [podOf({ containers: [{ name: 'c' }] }), /image: Required value/u],
    [podOf({ containers: [] }), /spec\.containers: Required value/u],
    [{ ...podOf({}), spec: {} }, /spec\.containers: Required value/u],
    [
      podOf({ hostNetwork: true, securityContext: { sysctls: [{ name: 'net.ipv4.tcp_rmem', value: '1' }] } }),
      /hostNetwork/u,
    ],
    [podOf({}, { name: '' }), /metadata\.name: Required value/u],
    [podOf({}, { namespace: '../x' }), /metadata\.namespace: Invalid value/u],
    [podOf({}, { labels: { a: 'not valid' } }), /metadata\.labels: Invalid value/u],
  ];
  for (const [manifest, error] of invalid) t.throws(read(manifest), error);
  const probe = { httpGet: { port: 'web' } };
  const valid = podOf({
    hostNetwork: true,
    volumes: [{ name: 'v', hostPath: { path: '/etc' } }, { name: 'default' }],
    containers: [
      {
        ...container,
        ports: [{ name: 'web', containerPort: 80 }],
        livenessProbe: probe,
        resources: { limits: { cpu: '1' } },
      },
    ],
  });
  t.equal(read(valid)().metadata.name, 'p-n1');
});

await t.test('other pods matter only for requests, host ports and a node that may be full', async (t) => {
  const node: Node = { apiVersion: 'v1', kind: 'Node', metadata: {}, status: { allocatable: { pods: '3' } } };
  const competes = (own: Partial<Container>, podCount: number): boolean =>
    competesWithOthers(podOf({ containers: [{ ...container, ...own }] }), node, podCount);
  t.notOk(competes({ ports: [{ containerPort: 80 }] }, 3));
  t.ok(competes({}, 4));
  t.ok(competes({ resources: { requests: { cpu: '1m' } } }, 2));
  t.ok(competes({ ports: [{ containerPort: 80, hostPort: 80 }] }, 2));
});

await t.test('admission rejects pods for resources, node affinity, host ports and NoExecute taints', async (t) => {
  const node: Node = {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name: 'n', labels: { zone: 'a', size: '5' } },
    status: { allocatable: { cpu: '2', memory: '1Gi', pods: '2' } },
  };
  const asks = (cpu: string): Pod => podOf({ containers: [{ name: 'c', resources: { requests: { cpu } } }] });
  const needs = (operator: string, values: string[], key = 'size'): Pod =>
    podOf({
      affinity: {
        nodeAffinity: {
          requiredDuringSchedulingIgnoredDuringExecution: {
            nodeSelectorTerms: [{ matchExpressions: [{ key, operator, values }] }],
          },
        },
      },
    });
  t.equal(admit(asks('1'), node, [asks('1')]), undefined);
  t.same(admit(asks('1500m'), node, [asks('1')]), {
    reason: 'OutOfcpu',
    message: "Node didn't have enough resource: cpu, requested: 1500, used: 1000, capacity: 2000",
  });
  t.match(admit(asks('0'), node, [asks('0'), asks('0')]), { reason: 'OutOfpods' });
  const dongles = (count: string): Pod =>
    podOf({ containers: [{ name: 'c', resources: { requests: { 'example.com/dongle': count } } }] });
  const allocatable = { ...node.status?.allocatable, 'example.com/dongle': '3' };
  const withDongles = { ...node, status: { allocatable } };
  t.equal(admit(dongles('1'), withDongles, [dongles('2')]), undefined);
  t.same(admit(dongles('2'), withDongles, [dongles('2')]), {
    reason: 'OutOfexample.com/dongle',
    message: "Node didn't have enough resource: example.com/dongle, requested: 2, used: 2, capacity: 3",
  });
  t.equal(admit(dongles('2'), node, []), undefined, 'an extended resource that the node lacks is ignored');
  t.match(admit(podOf({ nodeSelector: { zone: 'b' } }), node, []), { reason: 'NodeAffinity' });
  const operators: [string, string[], boolean][] = [
    ['In', ['4', '5'], true],
    ['NotIn', ['5'], false],
    ['Exists', [], true],
    ['DoesNotExist', [], false],
    ['Gt', ['4'], true],
    ['Lt', ['5'], false],
  ];
  for (const [operator, values, fits] of operators)
    t.equal(admit(needs(operator, values), node, []) === undefined, fits, operator);

  const withPort = (port: ContainerPort): Pod => podOf({ containers: [{ name: 'c', ports: [port] }] });
  const port = { containerPort: 80, hostPort: 8080 };
  t.same(admit(withPort(port), node, [withPort(port)]), {
    reason: 'NodePorts',
    message: "Predicate NodePorts failed: node(s) didn't have free ports for the requested pod ports",
  });
  const ports: [ContainerPort, ContainerPort, boolean][] = [
    [port, { ...port, hostIP: '127.0.0.1' }, false],
    [{ ...port, hostIP: '0.0.0.0' }, { ...port, hostIP: '127.0.0.1' }, false],
    [{ ...port, hostIP: '127.0.0.2' }, { ...port, hostIP: '127.0.0.1' }, true],
    [port, { ...port, protocol: 'TCP' }, false],
    [port, { ...port, protocol: 'UDP' }, true],
    [port, { ...port, hostPort: 8081 }, true],
    [{ containerPort: 80 }, { containerPort: 80 }, true],
  ];
  for (const [wanted, taken, fits] of ports)
    t.equal(admit(withPort(wanted), node, [withPort(taken)]) === undefined, fits, JSON.stringify([wanted, taken]));
  const init = { name: 'i', ports: [port] };
  t.equal(admit(withPort(port), node, [podOf({ containers: [], initContainers: [init] })]), undefined);
  const sidecar = { ...init, restartPolicy: 'Always' };
  t.match(admit(withPort(port), node, [podOf({ containers: [], initContainers: [sidecar] })]), {
    reason: 'NodePorts',
  });

  const tainted = (effect: string): Node => ({ ...node, spec: { taints: [{ key: 'k', effect }] } });
  t.match(admit(podOf({}), tainted('NoExecute'), []), { reason: 'TaintToleration' });
  t.equal(admit(podOf({}), tainted('NoSchedule'), []), undefined);
  t.equal(admit(podOf({ tolerations: [{ operator: 'Exists' }] }), tainted('NoExecute'), []), undefined);
});

await t.test('an unknown seccomp profile type is an error, not Unconfined', async (t) => {
  t.throws(
    () => contextOf(podOf({ securityContext: { seccompProfile: { type: 'Newer' } } })),
    /seccomp profile type "Newer"/u,
  );
});
