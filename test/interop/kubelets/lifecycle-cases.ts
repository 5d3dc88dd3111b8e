// Pods that are rejected, fail to start or lose their sandbox, for the kubelet differential test.
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Container, Pod, PodSpec } from '@naru/api';
import { isAppArmorEnabled } from '@naru/node';
import { eventually } from '@naru/testkit';
import type { KubeletCase, Step } from './kubelet-case.ts';
import { IMAGE, REGISTRY, REGISTRY_CREDENTIALS } from './kubelet-cluster.ts';

export const STAY = 'echo ready; exec sleep 1000';

export const container = (script: string, more: Partial<Container> = {}): Container => ({
  name: 'c',
  image: IMAGE,
  command: ['sh', '-c', script],
  ...more,
});

/** Exits with 0 on SIGTERM. */
export const STAY_UNTIL_TERM = 'trap "exit 0" TERM; echo ready; sleep 1000 & wait';

/** Kills the sandbox of a running pod, and waits until the pod's status matches. */
const deadSandbox = (pod: string, spec: PodSpec, matches: string): readonly Step[] => [
  { pod, spec: { terminationGracePeriodSeconds: 30, ...spec }, until: 'runs' },
  { killSandbox: pod },
  { awaitStatus: pod, matches },
];

const volumeMounts = [{ name: 'v', mountPath: '/v' }];

const sandboxCases: readonly KubeletCase[] = [
  ...['Always', 'OnFailure'].map((restartPolicy): KubeletCase => {
    const pod = `sandbox-${restartPolicy.toLowerCase()}`;
    return {
      name: `a sandbox dies under the restart policy ${restartPolicy}`,
      steps: [
        ...deadSandbox(pod, { restartPolicy, containers: [container(STAY_UNTIL_TERM)] }, '1 restarts: running'),
        { pod, until: 'runs' },
        { events: pod, reasons: ['SandboxChanged', 'Killing'] },
        { exec: pod, command: ['sh', '-c', 'ip -4 -o address show dev eth0 | wc -l'] },
      ],
      expected: /1 restarts: running\n.*"reason":"Completed".*podIP: .*SandboxChanged.*exec: 1\n/su,
    };
  }),
  {
    name: 'a sandbox dies under the restart policy Never',
    steps: [
      ...deadSandbox(
        'sandbox-never',
        { containers: [container('trap "exit 7" TERM; echo ready; sleep 1000 & wait')] },
        'phase Failed',
      ),
      { pod: 'sandbox-never', until: 'ends' },
      { events: 'sandbox-never', reasons: ['Killing'] },
    ],
    expected: /phase Failed\ncontainer c, 0 restarts: terminated Error 7/u,
  },
  {
    name: 'init containers and sidecars run again in a new sandbox',
    steps: [
      ...deadSandbox(
        'sandbox-init',
        {
          restartPolicy: 'Always',
          volumes: [{ name: 'v', emptyDir: {} }],
          initContainers: [
            container('echo init >> /v/runs', { name: 'init', volumeMounts }),
            container(`echo side >> /v/runs; ${STAY_UNTIL_TERM}`, {
              name: 'side',
              restartPolicy: 'Always',
              volumeMounts,
            }),
          ],
          containers: [container(STAY_UNTIL_TERM, { volumeMounts })],
        },
        'container c, 1 restarts: running',
      ),
      // The status is not observed, because Kubernetes' kubelet loses the sidecar's restart count.
      {
        exec: 'sandbox-init',
        container: 'c',
        command: ['sh', '-c', 'for i in $(seq 60); do [ $(wc -l < /v/runs) = 4 ] || sleep 1; done; xargs < /v/runs'],
      },
    ],
    expected: /exec: init side init side/u,
  },
];

function rejected(
  name: string,
  reason: string,
  { metadata = {}, spec }: { readonly metadata?: Pod['metadata']; readonly spec?: Partial<PodSpec> },
): KubeletCase {
  return {
    name: `admission: ${name}`,
    steps: [
      {
        pod: name,
        metadata,
        spec: { containers: [container('true')], ...spec },
        until: 'ends',
      },
      { events: name, reasons: [reason] },
    ],
    expected: new RegExp(`phase Failed\nreason ${reason}: Pod was rejected: `, 'u'),
  };
}

const sysctls = (values: Readonly<Record<string, string>>): Partial<PodSpec> => ({
  securityContext: { sysctls: Object.entries(values).map(([name, value]) => ({ name, value })) },
});

/** A pod that sets the sysctls and prints them. */
function withSysctls(name: string, values: Readonly<Record<string, string>>): KubeletCase {
  const files = Object.keys(values).map((each) => `/proc/sys/${each.replaceAll('.', '/')}`);
  const containers = [container(`cat ${files.join(' ')} | xargs`)];
  return {
    name: `admission: ${name}`,
    steps: [{ pod: name, spec: { containers, ...sysctls(values) }, until: 'ends' }],
    expected: new RegExp(`c: ${Object.values(values).join(' ')}$`, 'u'),
  };
}

const appArmorAnnotation = 'container.apparmor.security.beta.kubernetes.io/c';

/** Only a host without AppArmor rejects these pods. */
const appArmorCases: readonly KubeletCase[] = isAppArmorEnabled()
  ? []
  : [
      rejected('apparmor-field', 'AppArmor', {
        spec: { securityContext: { appArmorProfile: { type: 'RuntimeDefault' } } },
      }),
      rejected('apparmor-annotation', 'AppArmor', {
        metadata: { annotations: { [appArmorAnnotation]: 'localhost/none' } },
      }),
    ];

const admissionCases: readonly KubeletCase[] = [
  rejected('unsafe-sysctl', 'SysctlForbidden', { spec: sysctls({ 'kernel.msgmax': '9000' }) }),
  rejected('unsafe-sysctl-slashes', 'SysctlForbidden', { spec: sysctls({ 'net/ipv4/conf/eth0.1/rp_filter': '1' }) }),
  withSysctls('allowed-sysctls', { 'kernel/msgmnb': '20000', 'net.core.somaxconn': '777' }),
  withSysctls('safe-sysctls', {
    'kernel.shm_rmid_forced': '1',
    'net.ipv4.ip_local_port_range': '20000 30000',
    'net.ipv4.ip_local_reserved_ports': '25000',
    'net.ipv4.ip_unprivileged_port_start': '70',
    'net.ipv4.ping_group_range': '5 6',
    'net.ipv4.tcp_fin_timeout': '11',
    'net.ipv4.tcp_keepalive_intvl': '12',
    'net.ipv4.tcp_keepalive_probes': '13',
    'net.ipv4.tcp_keepalive_time': '14',
    'net.ipv4.tcp_rmem': '4096 8192 16384',
    'net.ipv4.tcp_syncookies': '0',
    'net.ipv4.tcp_wmem': '4096 8192 32768',
  }),
  rejected('windows', 'PodOSNotSupported', { spec: { os: { name: 'windows' } } }),
  rejected('windows-label', 'PodOSSelectorNodeLabelDoesNotMatch', {
    metadata: { labels: { 'kubernetes.io/os': 'windows' } },
  }),
  rejected('windows-selector', 'NodeAffinity', { spec: { nodeSelector: { 'kubernetes.io/os': 'windows' } } }),
  ...appArmorCases,
  {
    name: 'admission: Linux and no AppArmor profile',
    steps: [
      {
        pod: 'unconfined',
        metadata: { labels: { 'kubernetes.io/os': 'linux' }, annotations: { [appArmorAnnotation]: 'unconfined' } },
        spec: { os: { name: 'linux' }, containers: [container('true')] },
        until: 'ends',
      },
    ],
    expected: /phase Succeeded/u,
  },
  {
    name: 'an invalid static pod does not run',
    steps: [
      {
        async observe({ cluster, node }) {
          // Kubelets read the files in this order.
          const specs = { 'a-invalid': { restartPolicy: 'always' }, 'b-valid': {} };
          const fileOf = (name: string): string => join(cluster.manifestDirectoryOf(node), `${name}.json`);
          for (const [name, spec] of Object.entries(specs)) {
            const metadata = { name, namespace: node, labels: { static: 'yes' } };
            const pod = {
              apiVersion: 'v1',
              kind: 'Pod',
              metadata,
              spec: { ...spec, containers: [container(STAY_UNTIL_TERM)] },
            };
            await writeFile(fileOf(name), JSON.stringify(pod));
          }
          const mirror = `/api/v1/namespaces/${node}/pods/b-valid-${node}`;
          await eventually(async () => (await cluster.get<Pod>(mirror)).status?.phase === 'Running', {
            deadlineMs: 180_000,
          });
          const sandboxes = await cluster.ctr(node, 'containers', 'list', '--quiet', 'labels.static==yes');
          for (const name of Object.keys(specs)) await rm(fileOf(name));
          return [`sandboxes: ${sandboxes.trim().split('\n').length}`];
        },
      },
    ],
    expected: /^sandboxes: 1$/u,
  },
];

const pullSecret = (secret: string, config: object): Step => ({
  secret,
  type: 'kubernetes.io/dockerconfigjson',
  stringData: { '.dockerconfigjson': JSON.stringify(config) },
});

const pulling = (repository: string, secrets: readonly string[]): PodSpec => ({
  containers: [container('echo $REPOSITORY', { image: `${REGISTRY}/${repository}:1` })],
  imagePullSecrets: secrets.map((name) => ({ name })),
});

/** A pod that pulls a repository of its own with a Secret. */
const pulls = (name: string, visibility: string, config: object): KubeletCase => ({
  name: `pull secret: ${name}`,
  steps: [pullSecret(name, config), { pod: name, spec: pulling(`${visibility}/${name}`, [name]), until: 'ends' }],
  expected: new RegExp(`c: ${visibility}/${name}$`, 'u'),
});

const auth = btoa(REGISTRY_CREDENTIALS);
const good = { auths: { [REGISTRY]: { auth } } };
const invalidImages = [
  'Not/Valid:x:y',
  'UPPER',
  'a:b:c',
  'a//b',
  '${IMAGE}',
  'a@sha256:1234',
  `a@sha256:${'0'.repeat(40)}`,
  `a@md5:${'0'.repeat(32)}`,
  `a@sha256:${'A'.repeat(64)}`,
  'f'.repeat(64),
  `example.test/${'x'.repeat(256)}`,
];

const imageCases: readonly KubeletCase[] = [
  {
    name: 'invalid image names',
    steps: [
      {
        pod: 'bad-names',
        spec: {
          containers: invalidImages.map((image, i) => container('true', { name: `c${i}`, image })),
        },
        until: 'waits',
      },
    ],
    expected: /^(?:.*\n){2}(?:container .* waiting InvalidImageName .*\n?){11}$/u,
  },
  {
    name: 'the events of an invalid image name and a missing pull secret',
    steps: [
      {
        pod: 'bad-name',
        spec: {
          imagePullSecrets: [{ name: 'absent' }, { name: 'absent-too' }],
          containers: [container('true', { image: 'UPPER' })],
        },
        until: 'waits',
      },
      { events: 'bad-name', reasons: ['InspectFailed', 'Failed', 'FailedToRetrieveImagePullSecret'] },
    ],
    expected: /\(absent, absent-too\).*Error: InvalidImageName/su,
  },
  {
    name: 'a missing pull secret does not keep a present image from running',
    steps: [
      {
        pod: 'no-secret',
        spec: { imagePullSecrets: [{ name: 'absent' }], containers: [container('true')] },
        until: 'ends',
      },
    ],
    expected: /phase Succeeded/u,
  },
  pulls('auth', 'private', good),
  pulls('blank-user', 'private', { auths: { [REGISTRY]: { username: '', password: '', auth } } }),
  pulls('auth-over-user', 'private', { auths: { [REGISTRY]: { username: 'stale', password: 'stale', auth } } }),
  pulls('capitals', 'private', { Auths: { [`http://${REGISTRY}/v2/`]: { Username: 'me', Password: 'made:up' } } }),
  pulls('null-auths', 'public', { auths: null }),
  pulls('null-entry', 'public', { auths: { 'other.test': null } }),
  {
    name: 'pull secret: the next one is tried after a wrong one',
    steps: [
      pullSecret('first-wrong', { auths: { [REGISTRY]: { auth: btoa('me:wrong') } } }),
      pullSecret('second-right', good),
      { pod: 'two-secrets', spec: pulling('private/two', ['first-wrong', 'second-right']), until: 'ends' },
    ],
    expected: /c: private\/two$/u,
  },
  {
    name: 'a private image without a pull secret',
    steps: [
      { pod: 'anonymous', spec: pulling('private/anonymous', []), until: { matches: 'ImagePullBackOff' } },
      { events: 'anonymous', reasons: ['Pulling', 'BackOff'] },
    ],
    expected: /waiting ImagePullBackOff .*(?:401|no basic auth)/u,
  },
  {
    name: 'a private image on the node is not for pods without credentials',
    steps: [
      pullSecret('owner', good),
      { pod: 'owner', spec: pulling('private/owned', ['owner']), until: 'ends' },
      { pod: 'stranger', spec: pulling('private/owned', []), until: 'waits' },
    ],
    expected:
      /c: private\/owned\npod stranger\nphase Pending\n.*waiting (?:ErrImagePull|ImagePullBackOff) .*(?:401|no basic auth)/u,
    differs: 'Kubernetes verifies the credentials for present images since 1.35.',
  },
  {
    name: 'an image without a command',
    steps: [
      {
        pod: 'no-command',
        spec: { containers: [{ name: 'c', image: `${REGISTRY}/public/no-command:1` }] },
        until: 'waits',
      },
    ],
    expected: /waiting CreateContainerError .*no command specified/u,
  },
];

export const lifecycleCases: readonly KubeletCase[] = [
  ...sandboxCases,
  ...admissionCases,
  ...imageCases,
  {
    name: "a container's group without a user",
    steps: [
      {
        pod: 'own-group',
        spec: { containers: [container('id -u; id -g', { securityContext: { runAsGroup: 2000 } })] },
        until: 'ends',
      },
    ],
    expected: /c: 0\nc: 2000$/u,
  },
  {
    name: "a pod's group without a user",
    steps: [
      {
        pod: 'pod-group',
        spec: { securityContext: { runAsGroup: 2000 }, containers: [container('id -u; id -g')] },
        until: 'ends',
      },
    ],
    expected: /c: 0\nc: 2000$/u,
    differs: "Kubernetes' kubelet gives the sandbox the group too, which containerd 1.x refuses.",
  },
  {
    name: 'a running pod',
    steps: [
      {
        pod: 'running',
        spec: { containers: [container(STAY)] },
        until: 'runs',
      },
      { events: 'running', reasons: ['Pulled', 'Created', 'Started'] },
      { exec: 'running', command: ['sh', '-c', 'hostname; exit 3'] },
    ],
    expected: /"True","type":"Ready".*podIP: .*BestEffort.*Container started.*exec: running.*exit code 3/su,
  },
];
