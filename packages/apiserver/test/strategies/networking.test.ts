import t from '@naru/testkit/tap';
import { checkDefaults, checkErrors, cidrMessage, create, spec, type Json } from './strategy-fixture.ts';

await t.test('a NetworkPolicy defaults its policy types and protocols', (t) => {
  checkDefaults(t, [
    [
      'NetworkPolicy',
      { spec: { podSelector: {}, egress: [{ ports: [{ port: 53 }] }] } },
      spec,
      { podSelector: {}, policyTypes: ['Ingress', 'Egress'], egress: [{ ports: [{ port: 53, protocol: 'TCP' }] }] },
    ],
  ]);
  t.end();
});

await t.test('the exceptions of an ipBlock must be strict subsets of a valid CIDR', (t) => {
  const peer = (ipBlock: Json): string[] =>
    create('NetworkPolicy', { spec: { ingress: [{ from: [{ ipBlock }] }] } }).errors;
  const block = 'spec.ingress[0].from[0].ipBlock';
  t.same(peer({ cidr: 'x' }), [`${block}.cidr: Invalid value: "x": ${cidrMessage}`]);
  t.same(peer({ cidr: '10.0.0.0/8', except: ['10.1.0.0/16', '11.0.0.0/16', '10.0.0.0/8', 'x', '::/0'] }), [
    `${block}.except[1]: Invalid value: "11.0.0.0/16": must be a strict subset of \`cidr\``,
    `${block}.except[2]: Invalid value: "10.0.0.0/8": must be a strict subset of \`cidr\``,
    `${block}.except[3]: Invalid value: "x": ${cidrMessage}`,
    `${block}.except[4]: Invalid value: "::/0": must be a strict subset of \`cidr\``,
  ]);
  t.same(peer({ cidr: '2001:db8::/32', except: ['2001:db8:1::/48', '::ffff:1.2.3.4/128'] }), [
    `${block}.except[1]: Invalid value: "::ffff:1.2.3.4/128": must be a strict subset of \`cidr\``,
  ]);
  t.same(peer({ cidr: '::/0', except: ['::1/128', '1::/16', '1:2:3:4:5:6:7:8/128', '::1.2.3.4/127'] }), []);
  t.end();
});

await t.test('an Ingress needs rules or a default backend', (t) => {
  checkErrors(t, [
    ['Ingress', { spec: {} }, ['spec: Invalid value: null: either `defaultBackend` or `rules` must be specified']],
  ]);
  t.end();
});

await t.test('the name of an IPAddress must be canonical', (t) => {
  checkErrors(t, [
    [
      'IPAddress',
      { metadata: { name: '2001:db8:0::1' }, spec: { parentRef: { resource: 'services', name: 's' } } },
      ['metadata.name: Invalid value: "2001:db8:0::1": must be in canonical form ("2001:db8::1")'],
    ],
  ]);
  t.end();
});

await t.test('an Ingress path must be absolute, but may be empty if its type is ImplementationSpecific', async (t) => {
  const backend = { service: { name: 's', port: { number: 80 } } };
  const cases: readonly (readonly [pathType: string, path: string, problem?: string])[] = [
    ['ImplementationSpecific', ''],
    ['ImplementationSpecific', '/a//b/..'],
    ['ImplementationSpecific', 'a', 'must be an absolute path'],
    ['Prefix', '', 'must be an absolute path'],
    ['Prefix', '/a//b', "must not contain '//'"],
    ['Exact', '/a/..', "cannot end with '/..'"],
  ];
  checkErrors(
    t,
    cases.map(([pathType, path, problem]) => [
      'Ingress',
      { spec: { rules: [{ http: { paths: [{ pathType, path, backend }] } }] } },
      problem === undefined ? [] : [`spec.rules[0].http.paths[0].path: Invalid value: "${path}": ${problem}`],
    ]),
  );
});

const rule = (fields: object, ...errors: string[]) =>
  [
    'NetworkPolicy',
    { spec: { podSelector: {}, ingress: [fields] } },
    errors.map((each) => `spec.ingress[0].${each}`),
  ] as const;

await t.test('a NetworkPolicy peer has either selectors or an ipBlock', async (t) => {
  const ipBlock = { cidr: '10.0.0.0/8' };
  checkErrors(t, [
    rule({ from: [{ podSelector: {} }, { namespaceSelector: {} }, { podSelector: {}, namespaceSelector: {} }] }),
    rule({ from: [{ ipBlock }] }),
    rule({ from: [{}] }, 'from[0]: Required value: must specify a peer'),
    rule({ from: [{ ipBlock, podSelector: {} }] }, 'from[0]: Forbidden: may not specify both ipBlock and another peer'),
  ]);
});

await t.test('a NetworkPolicy port must be in range, and an endPort needs a lower numeric port', async (t) => {
  checkErrors(t, [
    rule({ ports: [{}, { port: 'http' }, { port: 80, endPort: 80 }] }),
    rule({ ports: [{ port: 65_536 }] }, 'ports[0].port: Invalid value: 65536: must be between 1 and 65535, inclusive'),
    rule(
      { ports: [{ port: 80, endPort: 79 }] },
      'ports[0].endPort: Invalid value: 79: must be greater than or equal to `port`',
    ),
    rule(
      { ports: [{ port: 'http', endPort: 90 }] },
      'ports[0].endPort: Invalid value: 90: may not be specified when `port` is non-numeric',
    ),
  ]);
});
