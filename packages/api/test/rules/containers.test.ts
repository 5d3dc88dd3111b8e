/** Validation of a container's ports, environment, probes and security context. */
import { formatFieldError, setPodSpecDefaults, type Container, type PodSpec } from '@naru/api';
import { validatePod } from '@naru/api/rules';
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
