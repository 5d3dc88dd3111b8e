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
