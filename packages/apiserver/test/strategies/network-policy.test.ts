import t from '@naru/testkit/tap';
import { checkErrors } from './strategy-fixture.ts';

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
