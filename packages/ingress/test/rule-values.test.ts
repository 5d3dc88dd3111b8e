import t from '@naru/testkit/tap';
import { compileFilters } from '../src/plan/gateway/rule-values.ts';

await t.test('a redirect filter needs the scheme http or https, a valid port and a redirect status', async (t) => {
  const compile = (requestRedirect: object) => compileFilters([{ type: 'RequestRedirect', requestRedirect }], '');
  for (const scheme of ['http', 'https']) t.match(compile({ scheme }), { redirect: { scheme, statusCode: 302 } });
  t.throws(() => compile({ scheme: 'ftp' }), { message: 'redirect scheme ftp is not supported' });
  t.throws(() => compile({ port: 65_536 }), { message: 'redirect port 65536 is invalid' });
  t.throws(() => compile({ statusCode: 200 }), { message: 'redirect status code 200 is not supported' });
});
