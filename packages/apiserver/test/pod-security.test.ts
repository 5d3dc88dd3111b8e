/** Each check of the Pod Security Standards, and the requests that it applies to. */
import { deployments, namespaces, pods } from '@naru/api';
import t from '@naru/testkit/tap';
import { podSecurityConfigOf } from '../src/admission/pod-security/pod-security-config.ts';
import { podSecurity } from '../src/admission/pod-security/pod-security.ts';
import { admit, newPod, type AdmissionRequest } from './admission-fixture.ts';
import { MemoryObjects } from './object-fixture.ts';

type Fields = Record<string, unknown>;

/** A namespace with these labels, which are given without their prefix. */
const namespaceWith = (labels: Readonly<Record<string, string>>) => ({
  metadata: {
    name: 'ns',
    labels: Object.fromEntries(
      Object.entries(labels).map(([key, value]) => [`pod-security.kubernetes.io/${key}`, value]),
    ),
  },
});

interface Outcome {
  readonly refusal?: string;
  readonly warnings: readonly string[];
  readonly annotations: Readonly<Record<string, string>>;
}

async function outcomeOf(
  labels: Readonly<Record<string, string>>,
  request: AdmissionRequest,
  {
    config = {},
    store = new MemoryObjects(),
  }: { config?: Parameters<typeof podSecurityConfigOf>[0]; store?: MemoryObjects } = {},
): Promise<Outcome> {
  const warnings: string[] = [];
  const annotations: Record<string, string> = {};
  return await admit([podSecurity(podSecurityConfigOf(config))], store.set(namespaces, namespaceWith(labels)), {
    ...request,
    warn: (text) => warnings.push(text),
    annotate: (key, value) => (annotations[key.replace('pod-security.kubernetes.io/', '')] = value),
  }).then(
    () => ({ warnings, annotations }),
    ({ message }: Error) => ({ refusal: message, warnings, annotations }),
  );
}

/** `policy` is `LEVEL` or `LEVEL:VERSION`. Returns '' if the pod is admitted. */
async function violationsOf(policy: string, spec: Fields, annotations: Fields = {}): Promise<string> {
  const [enforce = '', version = 'latest'] = policy.split(':');
  const request = { resource: pods, object: newPod(spec, { annotations }) };
  const { refusal = '' } = await outcomeOf({ enforce, 'enforce-version': version }, request);
  return refusal.replace(`pods "p" is forbidden: violates PodSecurity "${enforce}:${version}": `, '');
}

const container = (securityContext: Fields, name = 'c') => ({ name, image: 'i', securityContext });
const inPod = (securityContext: Fields): Fields => ({ securityContext });
const inContainer = (securityContext: Fields): Fields => ({ containers: [container(securityContext)] });
const withPorts = (name: string, ...hostPorts: number[]) => ({
  name,
  ports: [{ containerPort: 1 }, ...hostPorts.map((hostPort) => ({ containerPort: 1, hostPort }))],
});

const unconfined = { type: 'Unconfined' };
const unmasked = { procMount: 'Unmasked' };
const PROC_MOUNT = 'procMount (container "c" must not set securityContext.procMount to "Unmasked")';

await t.test('the baseline level rejects each forbidden field on its own, in the pod and in a container', async (t) => {
  const seLinux = 'set forbidden securityContext.seLinuxOptions:';
  for (const [context, reason, detail] of [
    [
      { appArmorProfile: unconfined },
      'forbidden AppArmor profile',
      'must not set AppArmor profile type to "Unconfined"',
    ],
    [
      { seccompProfile: unconfined },
      'seccompProfile',
      'must not set securityContext.seccompProfile.type to "Unconfined"',
    ],
    [{ seLinuxOptions: { type: 'spc_t' } }, 'seLinuxOptions', `${seLinux} type "spc_t"`],
    [{ seLinuxOptions: { type: 'constructor' } }, 'seLinuxOptions', `${seLinux} type "constructor"`],
    [{ seLinuxOptions: { user: 'u' } }, 'seLinuxOptions', `${seLinux} user may not be set`],
    [{ seLinuxOptions: { role: 'r' } }, 'seLinuxOptions', `${seLinux} role may not be set`],
    [
      { windowsOptions: { hostProcess: true } },
      'hostProcess',
      'must not set securityContext.windowsOptions.hostProcess=true',
    ],
  ] as const)
    for (const [spec, setters] of [
      [inPod(context), 'pod'],
      [inContainer(context), 'container "c"'],
      [{ ...inPod(context), ...inContainer(context) }, 'pod and container "c"'],
      [
        { initContainers: [container(context, 'i')], ephemeralContainers: [container(context, 'e')] },
        'containers "i", "e"',
      ],
    ] as const)
      t.equal(await violationsOf('baseline', spec), `${reason} (${setters} ${detail})`);
  const probing = (name: string) => ({ name, livenessProbe: { tcpSocket: { host: name } } });
  for (const [policy, spec, violations] of [
    ['baseline', { hostIPC: true }, 'host namespaces (hostIPC=true)'],
    ['baseline', { containers: [withPorts('a', 80), withPorts('b')] }, 'hostPort (container "a" uses hostPort 80)'],
    [
      'baseline',
      { containers: [withPorts('a', 80), withPorts('b', 81)] },
      'hostPort (containers "a", "b" use hostPorts 80, 81)',
    ],
    [
      'baseline:v1.34',
      { containers: [probing('a'), probing('b')] },
      'probe or lifecycle host (containers "a", "b" use probe or lifecycle hosts "a", "b")',
    ],
    [
      'baseline:v1.19',
      inPod({ seccompProfile: unconfined }),
      'seccompProfile (pod must not set securityContext.seccompProfile.type to "Unconfined")',
    ],
    ['baseline', inContainer(unmasked), PROC_MOUNT],
    ['baseline', { ...inContainer(unmasked), hostUsers: true }, PROC_MOUNT],
    ['baseline:v1.34', { ...inContainer(unmasked), hostUsers: false }, PROC_MOUNT],
    ['baseline:v1.35', { ...inContainer(unmasked), hostUsers: false }, ''],
  ] as const)
    t.equal(await violationsOf(policy, spec), violations, `${policy} ${JSON.stringify(spec)}`);
});

await t.test('the baseline level admits the allowed values of the fields that it checks', async (t) => {
  const context = {
    appArmorProfile: { type: 'Localhost' },
    seccompProfile: { type: 'Localhost' },
    seLinuxOptions: { type: 'container_t', level: 's0' },
    windowsOptions: { hostProcess: false },
  };
  const spec = {
    hostNetwork: false,
    securityContext: { ...context, sysctls: [{ name: 'kernel.shm_rmid_forced' }] },
    containers: [container({ ...context, privileged: false, procMount: 'Default', capabilities: { add: ['CHOWN'] } })],
    volumes: [{ name: 'v', nfs: {} }],
  };
  t.equal(await violationsOf('baseline', spec), '');
});

await t.test('AppArmor and seccomp annotations may name only the default profile or a local one', async (t) => {
  const prefix = 'container.apparmor.security.beta.kubernetes.io/';
  const [a, b] = [`${prefix}a`, `${prefix}b`];
  const detail = 'must not set AppArmor profile type to';
  for (const [spec, annotations, violations] of [
    [{}, { [a]: 'runtime/default', [b]: 'localhost/x', [`${prefix}c`]: '', [`x.${a}`]: 'unconfined' }, ''],
    [{}, { [a]: 'unconfined' }, `forbidden AppArmor profile (annotation ${detail} "${a}="unconfined"")`],
    [
      inPod({ appArmorProfile: unconfined }),
      { [b]: 'x', [a]: 'unconfined' },
      `forbidden AppArmor profiles (pod and annotations ${detail} "Unconfined", "${a}="unconfined"", "${b}="x"")`,
    ],
  ] as const)
    t.equal(await violationsOf('baseline', spec, annotations), violations);
  const key = 'seccomp.security.alpha.kubernetes.io/pod';
  t.equal(
    await violationsOf('baseline:v1.18', {}, { [key]: 'unconfined' }),
    `seccompProfile (forbidden annotation ${key}="unconfined")`,
  );
});

await t.test('the restricted level rejects each deviation from a compliant pod on its own', async (t) => {
  const runtimeDefault = { type: 'RuntimeDefault' };
  const own = { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } };
  const inherited = { runAsNonRoot: true, seccompProfile: runtimeDefault };
  const spec = (ofPod: Fields, ofContainer: Fields = {}, more: Fields = {}): Fields => ({
    ...inPod({ ...inherited, ...ofPod }),
    ...inContainer({ ...own, ...ofContainer }),
    ...more,
  });
  const volumes = (...types: string[]): Fields =>
    spec({}, {}, { volumes: types.map((type) => ({ name: type, [type]: {} })) });
  const notRoot = (setters: string): string =>
    `runAsNonRoot != true (${setters} must not set securityContext.runAsNonRoot=false)`;
  const seccomp = (setters: string): string =>
    `seccompProfile (${setters} must not set securityContext.seccompProfile.type to "Unconfined")`;
  const [root, asRoot] = [{ runAsNonRoot: false }, { runAsUser: 0 }];
  const userNamespace = { hostUsers: false };
  const linuxOnly = { os: { name: 'windows' }, ...inPod({ runAsNonRoot: true }) };
  for (const [version, pod, violations] of [
    ['latest', spec({ runAsUser: 1 }, { runAsUser: 1, seccompProfile: { type: 'Localhost' } }), ''],
    ['latest', inContainer({ ...own, ...inherited }), ''],
    ['latest', spec({}, { capabilities: { drop: ['ALL'], add: ['NET_BIND_SERVICE'] } }), ''],
    [
      'v1.22',
      spec({}, { capabilities: { drop: ['ALL'], add: ['CHOWN', 'NET_BIND_SERVICE'] } }),
      'unrestricted capabilities (container "c" must not include "CHOWN" in securityContext.capabilities.add)',
    ],
    [
      'latest',
      spec({}, { capabilities: { drop: ['CHOWN'] } }),
      'unrestricted capabilities (container "c" must set securityContext.capabilities.drop=["ALL"])',
    ],
    [
      'v1.8',
      spec({}, { allowPrivilegeEscalation: true }),
      'allowPrivilegeEscalation != false (container "c" must set securityContext.allowPrivilegeEscalation=false)',
    ],
    ['latest', spec(root, { runAsNonRoot: true }), notRoot('pod')],
    ['latest', spec({}, root), notRoot('container "c"')],
    ['latest', spec(root, root), notRoot('pod and container "c"')],
    ['latest', spec(asRoot), 'runAsUser=0 (pod must not set runAsUser=0)'],
    ['v1.23', spec({}, asRoot), 'runAsUser=0 (container "c" must not set runAsUser=0)'],
    ['v1.22', spec(asRoot), ''],
    [
      'v1.34',
      spec({ ...root, ...asRoot }, {}, userNamespace),
      `${notRoot('pod')}, runAsUser=0 (pod must not set runAsUser=0)`,
    ],
    ['v1.35', spec({ ...root, ...asRoot }, {}, userNamespace), ''],
    ['latest', spec({}, unmasked, userNamespace), PROC_MOUNT],
    ['latest', spec({ seccompProfile: unconfined }, { seccompProfile: runtimeDefault }), seccomp('pod')],
    ['v1.19', spec({}, { seccompProfile: unconfined }), seccomp('container "c"')],
    ['v1.25', linuxOnly, ''],
    ['latest', spec({}, {}, { hostPID: true }), 'host namespaces (hostPID=true)'],
    ['latest', volumes('configMap', 'csi', 'downwardAPI', 'emptyDir', 'ephemeral', 'image'), ''],
    ['latest', volumes('persistentVolumeClaim', 'projected', 'secret'), ''],
    [
      'latest',
      volumes('hostPath'),
      'restricted volume types (volume "hostPath" uses restricted volume type "hostPath")',
    ],
    [
      'latest',
      volumes('nfs', 'emptyDir', 'iscsi'),
      'restricted volume types (volumes "nfs", "iscsi" use restricted volume types "iscsi", "nfs")',
    ],
  ] as const)
    t.equal(await violationsOf(`restricted:${version}`, pod), violations, `${version} ${JSON.stringify(pod)}`);
});

const onHost = { hostPID: true };
const ON_HOST = 'host namespaces (hostPID=true)';

await t.test('an update of a pod is checked if it changes an image or adds an ephemeral container', async (t) => {
  const containers = (image: string) => [{ name: 'c', image }];
  const old = { ...onHost, containers: containers('a'), initContainers: containers('a') };
  for (const [subresource, change, isRefused] of [
    ['', { activeDeadlineSeconds: 1 }, false],
    ['', { containers: containers('b') }, true],
    ['', { initContainers: containers('b') }, true],
    ['ephemeralcontainers', { ephemeralContainers: containers('a') }, true],
    ['status', { containers: containers('b') }, false],
  ] as const) {
    const objects = { oldObject: newPod(old), object: newPod({ ...old, ...change }) };
    const { refusal } = await outcomeOf(
      { enforce: 'baseline' },
      { resource: pods, operation: 'UPDATE', subresource, ...objects },
    );
    t.equal(refusal !== undefined, isRefused, `${subresource} ${JSON.stringify(change)}`);
  }
});

await t.test('an invalid label of an existing namespace enforces the latest restricted level', async (t) => {
  const request = { resource: pods, object: newPod() };
  const { refusal } = await outcomeOf({ enforce: 'strict', 'enforce-version': '1.7' }, request);
  t.match(refusal, /violates PodSecurity "restricted:latest"/u);
  t.same(await outcomeOf({ warn: 'strict', audit: 'strict' }, request), {
    warnings: [],
    annotations: { 'enforce-policy': 'privileged:latest' },
  });
});

await t.test('violations of the warn and audit levels are reported, and exemptions are audited', async (t) => {
  const request = { resource: pods, object: newPod({ ...onHost, runtimeClassName: 'vm' }) };
  const violation = `would violate PodSecurity "baseline:latest": ${ON_HOST}`;
  t.same(await outcomeOf({ warn: 'baseline' }, request), {
    warnings: [violation],
    annotations: { 'enforce-policy': 'privileged:latest' },
  });
  t.same(await outcomeOf({ enforce: 'baseline', audit: 'baseline' }, request), {
    refusal: `pods "p" is forbidden: violates PodSecurity "baseline:latest": ${ON_HOST}`,
    warnings: [],
    annotations: { 'enforce-policy': 'baseline:latest', 'audit-violations': violation },
  });
  for (const [exemptions, exempt] of [
    [{ namespaces: ['ns'] }, 'namespace'],
    [{ usernames: ['alice'] }, 'user'],
    [{ runtimeClasses: ['vm'] }, 'runtimeClass'],
  ] as const)
    t.same(await outcomeOf({ enforce: 'baseline' }, request, { config: { exemptions } }), {
      warnings: [],
      annotations: { exempt },
    });
});

await t.test(
  "a workload is admitted with a warning, whose level defaults to the namespace's enforce label",
  async (t) => {
    const { metadata, spec } = newPod(onHost);
    const request = { resource: deployments, object: { metadata, spec: { template: { spec } } } };
    const enforced = { enforce: 'baseline', 'enforce-version': 'v1.30' };
    for (const [labels, defaults, policies] of [
      [enforced, {}, ['baseline:v1.30']],
      [{ ...enforced, 'warn-version': 'v1.29' }, {}, ['baseline:v1.29']],
      [{ ...enforced, warn: 'privileged' }, {}, []],
      [enforced, { warn: 'baseline' }, ['baseline:latest']],
      [{}, { enforce: 'baseline' }, []],
    ] as const)
      t.same(await outcomeOf(labels, request, { config: { defaults } }), {
        warnings: policies.map((policy) => `would violate PodSecurity "${policy}": ${ON_HOST}`),
        annotations: {},
      });
  },
);

const relabel = (before: Record<string, string>, after: Record<string, string>): AdmissionRequest => ({
  resource: namespaces,
  operation: 'UPDATE',
  oldObject: namespaceWith(before),
  object: namespaceWith(after),
});

await t.test("a namespace's labels must be valid, unless an update leaves them unchanged", async (t) => {
  const valid = { enforce: 'baseline', 'warn-version': 'v1.0', 'audit-version': 'latest' };
  t.equal((await outcomeOf({}, relabel({}, valid))).refusal, undefined);
  for (const [labels, message] of [
    [{ audit: 'strict' }, /audit\]: Invalid value: "strict": must be one of privileged, baseline, restricted$/u],
    [{ 'enforce-version': '1.30' }, /enforce-version\]: Invalid value: "1\.30": must be "latest" or "v1\.x"$/u],
  ] as const) {
    t.match((await outcomeOf({}, relabel({}, labels))).refusal, message);
    t.equal((await outcomeOf({}, relabel(labels, { ...labels, warn: 'baseline' }))).refusal, undefined);
  }
});

await t.test('a stricter enforce level or another version warns of the existing pods that violate it', async (t) => {
  const store = new MemoryObjects();
  for (const [name, spec] of Object.entries({
    a: onHost,
    b: { hostIPC: true },
    c: inContainer({ privileged: true }),
    d: {},
    e: { ...onHost, runtimeClassName: 'vm' },
  }))
    store.set(pods, newPod(spec, { name }));
  const warningsOf = async (request: AdmissionRequest, exempt: string[] = []): Promise<readonly string[]> =>
    (await outcomeOf({}, request, { store, config: { exemptions: { runtimeClasses: ['vm'], namespaces: exempt } } }))
      .warnings;
  const baseline = { enforce: 'baseline' };
  const warnings = [
    'existing pods in namespace "ns" violate the new PodSecurity enforce level "baseline:latest"',
    'a (and 1 other pod): host namespaces',
    'c: privileged',
  ];
  t.same(await warningsOf(relabel({}, baseline)), warnings);
  t.same(await warningsOf(relabel({ ...baseline, 'enforce-version': 'v1.30' }, baseline)), warnings);
  t.same(await warningsOf(relabel(baseline, baseline)), []);
  t.same(await warningsOf(relabel({ enforce: 'restricted' }, baseline)), []);
  t.same(await warningsOf(relabel({}, { 'enforce-version': 'v1.30' })), []);
  t.same(await warningsOf(relabel({}, { ...baseline, audit: 'restricted' }), ['ns']), [
    'namespace "ns" is exempt from Pod Security, and the policy (enforce=baseline:latest, audit=restricted:latest) will be ignored',
  ]);
  t.same(await warningsOf(relabel(baseline, baseline), ['ns']), []);
  const creation = (labels: Record<string, string>) => ({ resource: namespaces, object: namespaceWith(labels) });
  t.match(await warningsOf(creation({ warn: 'baseline' }), ['ns']), [/the policy \(warn=baseline:latest\) will/u]);
  t.same(await warningsOf(creation({ enforce: 'privileged' }), ['ns']), []);
});
