import t from '@naru/testkit/tap';
import { checkErrors } from './strategy-fixture.ts';

await t.test('each endpoint of an EndpointSlice needs a valid address', (t) => {
  checkErrors(t, [
    [
      'EndpointSlice',
      { addressType: 'IPv4', endpoints: [{ addresses: [] }, { addresses: ['x'] }], ports: [] },
      [
        'endpoints[0].addresses: Required value: must contain at least 1 address',
        'endpoints[1].addresses[0]: Invalid value: "x": must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)',
      ],
    ],
  ]);
  t.end();
});
