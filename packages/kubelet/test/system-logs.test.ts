import { join } from 'node:path';
import { fastify } from 'fastify';
import t from '@naru/testkit/tap';
import { serveSystemLogs } from '../src/server/system-logs.ts';

await t.test("the node's log directory is listed and read, and paths outside it are refused", async (t) => {
  const dir = t.testdir({
    'log-secret': 'key',
    log: { syslog: 'a line\n', apt: { '<b>"1".log': 'odd' }, out: t.fixture('symlink', '../log-secret') },
  });
  const app = fastify();
  t.teardown(async () => await app.close());
  serveSystemLogs(app, join(dir, 'log'));
  t.match((await app.inject('/logs/')).body, /<a href="apt\/">apt\/<\/a>[^]*<a href="syslog">syslog<\/a>/u);
  t.equal((await app.inject('/logs/syslog')).body, 'a line\n');
  t.equal((await app.inject('/logs/apt')).headers.location, 'apt/');
  t.equal(
    (await app.inject('/logs/apt/')).body,
    '<pre>\n<a href="%3Cb%3E%221%22.log">&#60;b&#62;&#34;1&#34;.log</a>\n</pre>\n',
  );
  t.equal((await app.inject('/logs/apt/%3Cb%3E%221%22.log')).body, 'odd');
  for (const name of ['none', 'out', '..%2flog-secret', 'syslog/x', '%00'])
    t.equal((await app.inject(`/logs/${name}`)).statusCode, 404, name);
  t.equal((await app.inject('/logs/?query=kubelet')).statusCode, 400);
});
