/** Validation of a pod's containers, volumes, annotations and scheduling constraints. */
import {
  formatFieldError,
  mirrorAnnotation,
  setPodSpecDefaults,
  type Container,
  type Pod,
  type PodSpec,
  type Taint,
} from '@naru/api';
import {
  appArmorPrefix,
  validateNodeSelector,
  validatePod,
  validatePodAnnotationsUpdate,
  validateTaints,
  validateVolumes,
} from '@naru/api/rules';
import t, { type Test } from '@naru/testkit/tap';

function defaulted(fields: object): PodSpec {
  const spec: PodSpec = { containers: [{ name: 'c', image: 'i:1', ...structuredClone(fields) }] };
  setPodSpecDefaults(spec, { isPod: true });
  return spec;
}

/** Each case has a container's fields and its errors, with paths relative to the container. */
function checkErrors(t: Test, cases: readonly (readonly [fields: object, ...errors: string[]])[]): void {
  for (const [fields, ...errors] of cases)
    t.same(
      validatePod({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'p' }, spec: defaulted(fields) }).map(
        formatFieldError,
      ),
      errors.map((each) => `spec.containers[0].${each}`),
      JSON.stringify(fields),
    );
}

await t.test('a port needs a containerPort in range', async (t) => {
  checkErrors(t, [
    [{ ports: [{ containerPort: 65_535 }] }],
    [{ ports: [{}] }, 'ports[0].containerPort: Required value'],
    [{ ports: [{ containerPort: 0 }] }, 'ports[0].containerPort: Required value'],
    [
      { ports: [{ containerPort: 65_536 }] },
      'ports[0].containerPort: Invalid value: 65536: must be between 1 and 65535, inclusive',
    ],
  ]);
});

await t.test('a resourceFieldRef needs a resource, and a divisor that suits it', async (t) => {
  const env = (resourceFieldRef: object) => ({ env: [{ name: 'E', valueFrom: { resourceFieldRef } }] });
  const at = 'env[0].valueFrom.resourceFieldRef';
  checkErrors(t, [
    [env({ resource: 'limits.cpu', divisor: '1m' })],
    [env({ resource: 'requests.hugepages-2Mi', divisor: '1Mi' })],
    [env({ resource: '' }), `${at}.resource: Required value`],
    [
      env({ resource: 'limits.cpu', divisor: '1Mi' }),
      `${at}.divisor: Invalid value: "limits.cpu": only divisor's values 1m and 1 are supported with the cpu resource`,
    ],
  ]);
});

await t.test('only a readiness probe may have a successThreshold above 1, and it has no grace period', async (t) => {
  const probe = (fields: object) => ({ tcpSocket: { port: 80 }, ...fields });
  checkErrors(t, [
    [{ readinessProbe: probe({ successThreshold: 2 }) }],
    [{ livenessProbe: probe({ successThreshold: 2 }) }, 'livenessProbe.successThreshold: Invalid value: 2: must be 1'],
    [{ startupProbe: probe({ successThreshold: 2 }) }, 'startupProbe.successThreshold: Invalid value: 2: must be 1'],
    [{ livenessProbe: probe({ terminationGracePeriodSeconds: 5 }) }],
    [
      { readinessProbe: probe({ terminationGracePeriodSeconds: 5 }) },
      'readinessProbe.terminationGracePeriodSeconds: Invalid value: 5: must not be set for readinessProbes',
    ],
  ]);
});

await t.test('the service of a gRPC probe defaults to the empty string', async (t) => {
  const grpcOf = (grpc: object): NonNullable<Container['livenessProbe']>['grpc'] =>
    defaulted({ livenessProbe: { grpc } }).containers[0]?.livenessProbe?.grpc;
  t.same(grpcOf({ port: 80 }), { port: 80, service: '' });
  t.same(grpcOf({ port: 80, service: 'db' }), { port: 80, service: 'db' });
});

await t.test('a seccomp profile needs a known type, and a relative file if the type is Localhost', async (t) => {
  const seccomp = (seccompProfile: object) => ({ securityContext: { seccompProfile } });
  const at = 'securityContext.seccompProfile';
  checkErrors(t, [
    [seccomp({ type: 'RuntimeDefault' })],
    [seccomp({ type: 'Localhost', localhostProfile: 'a/b.json' })],
    [seccomp({ type: '' }), `${at}.type: Required value: type is required when seccompProfile is set`],
    [
      seccomp({ type: 'Localhost' }),
      `${at}.localhostProfile: Required value: must be set when seccomp type is Localhost`,
    ],
    [
      seccomp({ type: 'Localhost', localhostProfile: '../b.json' }),
      `${at}.localhostProfile: Invalid value: "../b.json": must not contain '..'`,
    ],
  ]);
});

await t.test('a Windows runAsUserName has the form USER or DOMAIN\\USER', async (t) => {
  const cases: readonly (readonly [name: string, problem?: string])[] = [
    ['Usér'],
    [String.raw`NT AUTHORITY\NETWORK SERVICE`],
    [String.raw`example.com\user`],
    ['', ' cannot be an empty string'],
    ['us\ter', ' cannot contain control characters'],
    [String.raw`a\b\c`, ' cannot contain more than one backslash'],
    [String.raw`.a\b`, "'s Domain doesn't match the NetBios nor the DNS format"],
    ['a\\', "'s User cannot be empty"],
    ['u'.repeat(105), "'s User length must not be longer than 104 characters"],
    ['. .', "'s User cannot contain only periods or spaces"],
    ['a@b', String.raw`'s User cannot contain the following characters: "/\:;|=,+*?<>@[]`],
  ];
  checkErrors(
    t,
    cases.map(([runAsUserName, problem]) => {
      const fields = { securityContext: { windowsOptions: { runAsUserName } } };
      const invalid = `securityContext.windowsOptions.runAsUserName: Invalid value: ${JSON.stringify(runAsUserName)}`;
      return problem === undefined ? [fields] : [fields, `${invalid}: runAsUserName${problem}`];
    }),
  );
});

const errorsOf = (source: object): string[] =>
  validateVolumes('volumes', [{ name: 'v', ...source }]).map(formatFieldError);

await t.test('an iSCSI name must be in iqn, eui or naa format', async (t) => {
  const errorsOfName = (iqn: string): string[] => errorsOf({ iscsi: { targetPortal: 'portal:3260', iqn, lun: 0 } });
  for (const name of ['iqn.2015-02.example.com:test', `eui.${'0'.repeat(16)}`, `naa.${'0'.repeat(32)}`])
    t.same(errorsOfName(name), [], name);
  for (const name of ['iqn.2015-02.example.com', 'eui.0123', `naa.${'0'.repeat(16)}`])
    t.same(errorsOfName(name), [`volumes[0].iscsi.iqn: Invalid value: "${name}": must be valid format`], name);
  t.same(errorsOfName('disk'), [
    'volumes[0].iscsi.iqn: Invalid value: "disk": must be valid format starting with iqn, eui, or naa',
  ]);
});

await t.test('the secretRef of a Cinder volume is optional, but needs a name', async (t) => {
  t.same(errorsOf({ cinder: { volumeID: 'id' } }), []);
  t.same(errorsOf({ cinder: { volumeID: 'id', secretRef: { name: 's' } } }), []);
  t.same(errorsOf({ cinder: { volumeID: 'id', secretRef: {} } }), ['volumes[0].cinder.secretRef.name: Required value']);
});

await t.test('an update may not add, change or remove the AppArmor and mirror pod annotations', async (t) => {
  const errorsOf = (key: string, before: string | undefined, after: string | undefined): string[] => {
    const pod = (value: string | undefined): Pod => ({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: value === undefined ? {} : { annotations: { [key]: value } },
    });
    return validatePodAnnotationsUpdate(pod(after), pod(before)).map(formatFieldError);
  };
  for (const [key, subject] of [
    [`${appArmorPrefix}c`, 'AppArmor annotations'],
    [mirrorAnnotation, 'mirror pod annotation'],
  ] as const) {
    const forbidden = `metadata.annotations[${key}]: Forbidden: may not`;
    t.same(errorsOf(key, 'a', 'a'), []);
    t.same(errorsOf(key, undefined, 'a'), [`${forbidden} add ${subject}`]);
    t.same(errorsOf(key, 'a', 'b'), [`${forbidden} remove or update ${subject}`]);
    t.same(errorsOf(key, 'a', undefined), [`${forbidden} remove or update ${subject}`]);
  }
  t.same(errorsOf('other', 'a', 'b'), []);
});

await t.test('a taint needs an effect, and is unique by key and effect', async (t) => {
  const errorsOf = (...effects: (string | undefined)[]): string[] =>
    validateTaints(
      'taints',
      effects.map((effect) => ({ key: 'k', effect }) as Taint),
    ).map(formatFieldError);
  t.same(errorsOf('NoSchedule', 'NoExecute'), []);
  t.same(errorsOf(undefined), ['taints[0].effect: Required value']);
  t.same(errorsOf(''), ['taints[0].effect: Required value']);
  t.match(errorsOf('Never'), [/^taints\[0\]\.effect: Unsupported value: "Never"/u]);
  t.match(errorsOf('NoSchedule', 'NoSchedule'), [/^taints\[1\]: Duplicate value: .*unique by key and effect pair$/u]);
});

await t.test('the operator of a node selector requirement decides how many values it takes', async (t) => {
  const none = "Forbidden: may not be specified when `operator` is 'Exists' or 'DoesNotExist'";
  const some = "Required value: must be specified when `operator` is 'In' or 'NotIn'";
  const one = "Required value: must be specified single value when `operator` is 'Lt' or 'Gt'";
  const cases: readonly (readonly [operator: string, values: string[], error?: string])[] = [
    ['Exists', []],
    ['Exists', ['1'], none],
    ['DoesNotExist', ['1'], none],
    ['In', ['1', '2']],
    ['NotIn', [], some],
    ['Gt', ['1']],
    ['Gt', [], one],
    ['Lt', ['1', '2'], one],
  ];
  for (const [operator, values, error] of cases)
    t.same(
      validateNodeSelector('s', [{ matchExpressions: [{ key: 'k', operator, values }] }]).map(formatFieldError),
      error === undefined ? [] : [`s.nodeSelectorTerms[0].matchExpressions[0].values: ${error}`],
      `${operator} with ${values.length} values`,
    );
});
