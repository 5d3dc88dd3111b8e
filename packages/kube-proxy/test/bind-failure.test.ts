import t from '@naru/testkit/tap';
import { explainBindFailure } from '../src/server.ts';

const failure = (code: string): Error => Object.assign(new Error(`listen ${code}`), { code });

await t.test('a bind failure names its cause and the remedy', (t) => {
  t.match(
    explainBindFailure(failure('EACCES'), 80, 1024),
    /^listen EACCES\. Ports below 1024 need root: .*sysctl -w net\.ipv4\.ip_unprivileged_port_start=80`/u,
  );
  t.equal(explainBindFailure(failure('EACCES'), 8080, 1024), 'listen EACCES', 'a security module denied it');
  t.match(explainBindFailure(failure('EADDRINUSE'), 80, 1024), /Stop the process that uses the port/u);
  t.match(explainBindFailure(failure('EADDRNOTAVAIL'), 80, 0), /only local addresses/u);
  t.end();
});
