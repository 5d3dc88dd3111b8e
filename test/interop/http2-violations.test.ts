import { connect } from 'node:tls';
import t from '@naru/testkit/tap';
import { reactionTo, violations } from '../../packages/apiserver/test/http2-violations.ts';
import { ApiserverUnderTest } from './differential/apiserver-under-test.ts';
import { withoutOracle as skip } from './oracle.ts';

await t.test('kube-apiserver reacts to violations of RFC 9113 as naru’s test expects', { skip }, async (t) => {
  await using server = await ApiserverUnderTest.start('upstream', []);
  const port = Number(new URL(server.url).port);
  for (const each of violations('secret')) {
    const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ALPNProtocols: ['h2'] });
    t.equal(await reactionTo(each, socket), each[1], each[0]);
  }
});
