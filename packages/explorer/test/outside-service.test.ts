import t from '@naru/testkit/tap';
import { parseOutsideService } from '../src/outside-service.ts';

await t.test('an outside service is an address, with an optional alias', async (t) => {
  const address = { host: 'localhost', port: 8200 };
  t.match(parseOutsideService('localhost:8200'), { alias: address, target: address });
  t.match(parseOutsideService('Vault.test:443=[0:0::1]:65535'), {
    alias: { host: 'vault.test', port: 443 },
    target: { host: '::1', port: 65_535 },
  });
});

await t.test('anything but one host and port on each side is invalid', async (t) => {
  const ports = ['', '8200', 'a', 'a:', 'a:0', 'a:65536', 'a:http', 'a:1-9'];
  const hosts = [
    ':1',
    '*:1',
    '0.0.0.0:1',
    '[::0]:1',
    '::1:1',
    '[a]:1',
    '127.0.0.256:1',
    'http://a:1',
    'a b:1',
    'a\nb:1',
  ];
  const aliases = ['a=b:1', '=b:1', 'a:1=', 'a:1=b:1=c:1'];
  t.same([...ports, ...hosts, ...aliases].filter(parseOutsideService), []);
});
