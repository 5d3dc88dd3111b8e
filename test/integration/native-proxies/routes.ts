// Which requests nginx or HAProxy forwards itself, and that it routes them as the built-in proxy does.
import assert from 'node:assert/strict';
import { execFile, execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readdir, readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join, posix } from 'node:path';
import { connect } from 'node:tls';
import { promisify } from 'node:util';
import { ingresses, parseCidr } from '@naru/api';
import { selfSignedCertificate } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import fc from 'fast-check';
import { haproxy } from '../../../packages/ingress/src/native/haproxy.ts';
import { nginx as nginxDialect } from '../../../packages/ingress/src/native/nginx.ts';
import { forwardedPath } from '../../../packages/ingress/src/plan/model/normal-url.ts';
import { IngressFixture, nginx, rule, to, type Answer } from '../../../packages/ingress/test/ingress-fixture.ts';
import { observedIngress, proxy } from './observed-ingress.ts';

const run = promisify(execFile);
const TLS = 'kubernetes.io/tls';
const podCidrs = [parseCidr('127.0.0.1/32') ?? assert.fail()];
const runs = { ...propertyRuns(15), endOnFailure: true };

await t.test('the log and the metrics show which hosts are native', async (t) => {
  await using fixture = await observedIngress();
  await fixture.service('web');
  await fixture.apply('plain', { rules: [rule('plain.test', { '/': 'web' }), rule('mixed.test', { '/': 'web' })] });
  await fixture.apply(
    'admin',
    { rules: [rule('mixed.test', { '/admin': 'web' })] },
    nginx({ 'allowlist-source-range': '127.0.0.7' }),
  );
  await fixture.apply(
    'secure',
    { rules: [rule('secure.test', { '/': 'web' })] },
    nginx({ 'force-ssl-redirect': 'true' }),
  );
  t.strictSame(await fixture.metric('naru_ingress_host_native'), [
    '{listener="http",host="mixed.test",reason="access rules"} 0',
    '{listener="http",host="plain.test",reason=""} 1',
    '{listener="http",host="secure.test",reason="redirect"} 0',
    '{listener="https",host="mixed.test",reason="access rules"} 0',
    '{listener="https",host="plain.test",reason=""} 1',
    '{listener="https",host="secure.test",reason=""} 1',
  ]);
  await fixture.get('plain.test', '/a%20b?c', { from: '127.0.0.9' });
  await fixture.get('mixed.test', '/b', { from: '127.0.0.9' });
  const entry = { client: '127.0.0.9', status: 200, ingress: 'default/plain' };
  t.match(await fixture.logged('/a%20b?c'), { ...entry, host: 'plain.test', method: 'GET', proxy: proxy.name });
  t.match(await fixture.logged('/b'), { ...entry, proxy: undefined });
  t.strictSame(await fixture.metric('naru_ingress_requests_total'), ['{ingress="default/plain",status="200"} 2']);
  const headers = {
    'x-real-ip': '127.0.0.7',
    x_real_ip: '127.0.0.7',
    'x-forwarded-server': `127.0.0.1:${fixture.ingress.httpsPort}`,
  };
  t.match(await fixture.get('mixed.test', '/admin', { headers }), { status: 403 }, 'a client cannot claim an address');
  t.match(await fixture.get('secure.test', '/', { headers }), { status: 308 }, 'or TLS');
  t.strictSame(
    fixture.logs.filter(({ level }) => Number(level) > 30),
    [],
  );
});

await t.test('the proxy forwards every method, HTTP/2, WebSockets and gRPC while naru is paused', async (t) => {
  await using fixture = await observedIngress({ podNetworkAddress: '127.0.0.5', podCidrs });
  const pods = spawn(process.execPath, [join(import.meta.dirname, 'separate-pods.ts')], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  t.teardown(() => void pods.stdin.end());
  const [web = 0, grpc = 0] = String(await once(pods.stdout, 'data'))
    .split(' ')
    .map(Number);
  await fixture.service('web', [web]);
  await fixture.service('grpc', [grpc]);
  await fixture.apply('web', { rules: [rule('web.test', { '/': 'web', '/other': 'web' })] });
  await fixture.apply('grpc', { rules: [rule('grpc.test', { '/': 'grpc' })] }, nginx({ 'backend-protocol': 'GRPC' }));
  await fixture.reloads();
  const { httpPort, httpsPort } = fixture.ingress;
  // This process, and so the built-in proxy, is blocked until curl ends.
  const curl = (url: string, ...args: readonly string[]): string => {
    const to = `::127.0.0.1:${url.startsWith('https') ? httpsPort : httpPort}`;
    return spawnSync('curl', ['-sSik', '-m10', '--noproxy', '*', '--connect-to', to, ...args, url], {
      encoding: 'utf8',
    }).stdout;
  };
  // This offers only HTTP/2, so that an old HAProxy chooses it too.
  const http2 = (host: string, headers: object): string =>
    execFileSync(
      process.execPath,
      [
        join(import.meta.dirname, 'separate-client.ts'),
        String(httpsPort),
        JSON.stringify({ ':authority': host, ...headers }),
      ],
      { encoding: 'utf8', timeout: 20_000 },
    );
  for (const method of ['GET', 'POST', 'PUT', 'DELETE', 'MOVE']) {
    const answer = `${method} /a%20b?c from 127.0.0.5: body`;
    t.match(curl('http://web.test/a%20b?c', '-X', method, '-d', 'body'), containing(answer));
    t.match(http2('web.test', { ':method': method, ':path': '/a%20b?c', 'content-length': 4 }), containing(answer));
  }
  const upgrade = ['-H', 'connection: upgrade', '-H', 'upgrade: echo'];
  t.match(curl('http://web.test/', ...upgrade), /^HTTP\/1\.1 101 [^]*^upgrade: echo\r$/imu);
  const call = { ':method': 'POST', ':path': '/a.B/C', 'content-type': 'application/grpc', te: 'trailers' };
  t.equal(http2('grpc.test', call), 'POST /a.B/C from 127.0.0.5: body grpc-status=0');
});

await t.test("no spelling of a path or host reaches what another host's access rules protect", async (t) => {
  await using fixture = await observedIngress();
  await fixture.service('web');
  await fixture.apply('open', { rules: [rule('open.test', { '/public': 'web' }), rule('*.test', { '/': 'web' })] });
  await fixture.apply(
    'closed',
    { rules: [rule('closed.test', { '/': 'web' })] },
    nginx({ 'allowlist-source-range': '192.0.2.1' }),
  );
  for (const path of ['/public/../admin', '/public/%2e%2e/admin', '/public/..%2Fadmin', '/public/.%2e'])
    t.match(await fixture.get('open.test', path), { status: 404 }, path);
  for (const [path, url] of [
    ['/admin/../public', '/public'],
    [String.raw`/public/..\admin`, '/public/..%5Cadmin'],
  ] as const)
    t.match(await fixture.get('open.test', path), { seen: { url } }, path);
  for (const host of ['closed.test.', 'CLOSED.test:80', 'a.test:@closed.test', 'a@closed.test'])
    t.match(await fixture.get(host), { seen: undefined }, host);
  const { seen } = await fixture.get('closed.test', 'http://a.test/');
  t.not(seen?.headers.host, 'closed.test', 'an absolute target');
});

await t.test('an annotation passes a host through', async (t) => {
  await using fixture = await observedIngress();
  await fixture.service('web');
  await fixture.apply('web', { rules: [rule('web.test', { '/': 'web' })] }, { 'naru.dev/ingress-proxy': 'built-in' });
  t.match(await fixture.metric('naru_ingress_host_native'), [
    /web\.test",reason="annotation"\} 0/u,
    /"annotation"\} 0/u,
  ]);
  t.match(await fixture.get('web.test', '/a'), { status: 200 });
  t.match(await fixture.logged('/a'), { proxy: undefined });
});

await t.test("a client's text cannot start a line of the proxy's log", async (t) => {
  await using fixture = await observedIngress();
  await fixture.service('web', [await fixture.listen(createServer(({ socket }) => socket.destroy()))]);
  await fixture.apply('web', { defaultBackend: to('web') });
  // nginx quotes the Referer in its errors.
  const forged = `\u2028request 200 1 192.0.2.1 127.0.0.1:${fixture.ingress.httpPort} GET web.test /forged \u2028`;
  await fixture.get('web.test', '/real', { headers: { referer: Buffer.from(forged).toString('latin1') } });
  t.match(await fixture.logged('/real'), { status: 502 });
  t.notOk(fixture.logs.some((each) => each['url'] === '/forged'));
});

await t.test('a dual-stack listener reports IPv4 clients as such, and pods see the pod network address', async (t) => {
  await using fixture = await observedIngress({
    http: { host: '::', port: 0 },
    podNetworkAddress: '127.0.0.5',
    podCidrs,
  });
  const pod = createServer(({ socket, headers }, response) =>
    response.end(`${socket.remoteAddress} ${String(headers['x-real-ip'])}`),
  );
  await fixture.service('web', []);
  await fixture.apply('web', { defaultBackend: to('web') });
  t.match(await fixture.get('web.test', '/early'), { status: 503 });
  await fixture.endpoint('web', await fixture.listen(pod));
  await fixture.reloads();
  t.match(await fixture.get('web.test', '/', { from: '127.0.0.9' }), { body: '127.0.0.5 127.0.0.9' });
  t.match(await fixture.logged('/'), { proxy: proxy.name });
});

await t.test('each name gets its certificate, with few and with many of them', async (t) => {
  await using fixture = await observedIngress();
  const subjectFor = async (servername: string): Promise<unknown> => {
    const socket = connect({
      host: '127.0.0.1',
      port: fixture.ingress.httpsPort,
      servername,
      rejectUnauthorized: false,
    });
    await once(socket, 'secureConnect');
    const { subject } = socket.getPeerCertificate();
    socket.destroy();
    return subject.CN;
  };
  const { cert, key } = await selfSignedCertificate('wildcard', ['*.shop.test', 'other.test']);
  await fixture.secret('wildcard', { 'tls.crt': cert, 'tls.key': key }, TLS);
  const { stdout } = await run('openssl', 'req -x509 -newkey rsa:2048 -nodes -subj /CN=rsa -keyout -'.split(' '));
  await fixture.secret('rsa', { 'tls.crt': stdout, 'tls.key': stdout }, TLS);
  for (const count of [1, 80]) {
    const hosts = ['default', 'include', 'www.shop.test', ...Array.from({ length: count }, (_, i) => `a${i}.test`)];
    const tls = [
      { hosts, secretName: 'rsa' },
      { hosts: ['*.shop.test'], secretName: 'wildcard' },
      { hosts: ['lost.shop.test'], secretName: 'missing' },
    ];
    await fixture.apply(`tls-${count}`, { tls, rules: [rule('z.shop.test', { '/': 'web' })] });
    await fixture.reloads();
    const expected = {
      'a0.test': 'rsa',
      default: 'rsa',
      'WWW.shop.test': 'rsa',
      'a.shop.test': 'wildcard',
      'z.shop.test': 'wildcard',
    };
    for (const [name, subject] of Object.entries(expected)) t.equal(await subjectFor(name), subject, name);
    for (const name of ['lost.shop.test', 'a.b.shop.test', 'other.test', ''])
      t.equal(await subjectFor(name), 'naru ingress', name);
  }
});

await t.test('random rules and requests get the answers of the built-in proxy', async (t) => {
  await using native = await observedIngress();
  await using builtIn = await IngressFixture.start({ nativeProxy: undefined });
  const names = ['a', 'b', 'c', 'd'];
  for (const name of names) await builtIn.service(name, await native.service(name));
  const service = fc.constantFrom(...names, 'missing');
  const pathOf = (segment: fc.Arbitrary<string>) =>
    fc.array(segment, { maxLength: 3 }).map((all) => `/${all.join('/')}`);
  const plain = fc.constantFrom('a', 'a', 'ab', 'A', '');
  const odd = fc.constantFrom('.', '..', '%61', 'a%2fa', 'a;x', 'a%20', '%C3%A9', String.raw`a\a`, '.a', '%2e');
  const paths = fc.dictionary(
    fc.tuple(fc.constantFrom('', 'Exact ', 'ImplementationSpecific '), pathOf(plain)).map((each) => each.join('')),
    service,
    { maxKeys: 4 },
  );
  const ingress = fc.record({
    host: fc.constantFrom(undefined, 'x.test', 'y.x.test', '*.test', '*.x.test'),
    paths,
    fallback: fc.option(service, { freq: 2 }),
    annotations: fc.constantFrom({}, {}, {}, {}, { 'denylist-source-range': '127.0.0.9' }, { 'rewrite-target': '/r' }),
  });
  const spoofed = [
    'x-forwarded-for',
    'X_Forwarded-Host',
    'x-forwarded-user',
    'forwarded',
    'proxy',
    'x-real-ip',
    'x_own',
    'x.own',
    'te',
    'x-forwarded-write',
  ];
  const question = fc.record({
    host: fc.constantFrom(
      'x.test',
      'X.Test:80',
      'x.test.',
      'y.test',
      'y.x.test',
      'z.x.test',
      'z.y.x.test',
      'other',
      '8.many',
      '9.many',
      '[::1]',
    ),
    // nginx rejects a path that leaves the root.
    path: fc
      .oneof(pathOf(plain), pathOf(fc.oneof(plain, odd)))
      .filter((each) => posix.join('root', decodeURIComponent(each)).startsWith('root')),
    query: fc.constantFrom('', '?', '?a=//../%2f'),
    headers: fc.dictionary(fc.constantFrom(...spoofed), fc.constantFrom('trailers', 'x_own'), { maxKeys: 2 }),
    isTls: fc.boolean(),
    method: fc.constantFrom('GET', 'GET', 'DELETE'),
  });
  // On a host with one rule, a stock proxy forwards the path as it is.
  const comparable = ({ status, seen, body }: Answer, port: number): unknown =>
    seen === undefined
      ? [status, body]
      : {
          ...seen,
          url: forwardedPath(seen.url.split('?')[0] ?? ''),
          headers: {
            ...seen.headers,
            connection: '',
            'x-forwarded-server': '',
            'x-forwarded-port': Number(seen.headers['x-forwarded-port']) - port,
          },
        };
  const property = fc.asyncProperty(
    fc.array(ingress, { minLength: 1, maxLength: 5 }),
    fc.array(question, { minLength: 40, maxLength: 40 }),
    fc.constantFrom(0, 60),
    async (objects, questions, others) => {
      for (const fixture of [native, builtIn]) {
        for (const { metadata } of (await fixture.client.list(ingresses)).items)
          await fixture.client.delete(ingresses, metadata.name, { namespace: 'default' });
        // With many hosts, nginx's configuration has another form.
        await fixture.apply('others', {
          rules: Array.from({ length: others }, (_, i) => rule(`${i}.many`, { '/': names[i % 4] ?? '' })),
        });
        for (const [i, each] of objects.entries())
          await fixture.apply(
            `i${i}`,
            { rules: [rule(each.host, each.paths)], ...(each.fallback && { defaultBackend: to(each.fallback) }) },
            nginx(each.annotations),
          );
      }
      for (const { host, path, query, headers, isTls, method } of questions) {
        const ask = async (fixture: IngressFixture) => ({
          question: { host, path, headers },
          answer: comparable(
            await fixture.get(host, path + query, { method, headers, from: '127.0.0.9', ...(isTls && { tls: true }) }),
            fixture.ingress[isTls ? 'httpsPort' : 'httpPort'],
          ),
        });
        assert.deepEqual(await ask(native), await ask(builtIn));
      }
    },
  );
  await fc.assert(property, runs);
  t.ok(
    native.logs.filter((each) => each['msg'] === 'request' && each['proxy'] === proxy.name).length > runs.numRuns,
    'many were native',
  );
});

await t.test("users' text never becomes configuration syntax", async (t) => {
  await using fixture = await observedIngress();
  await fixture.service('web');
  const { dir } = await fixture.master();
  const { cert, key } = await selfSignedCertificate('any');
  // The API server of the fixture validates nothing. The sentinel follows every character that has a meaning in a configuration.
  const syntax = fc
    .constantFrom(...String.raw`" ' ; { } $ # \ % [ ] ( ) , ! * ? ^ é`.split(' '), ' ', '\n', '\r', '\t', '\0')
    .map((each) => `${each}sentinel`);
  const word = fc.constantFrom(
    'web',
    'default',
    'include',
    'relay',
    'none',
    '.',
    '-',
    '_',
    '~',
    '@',
    ':',
    '*.',
    'a'.repeat(60),
    'b'.repeat(190),
    'c'.repeat(5000),
  );
  const text = fc.array(fc.oneof(word, word, syntax), { minLength: 1, maxLength: 3 }).map((all) => all.join(''));
  const annotation = fc.constantFrom(
    'proxy-read-timeout',
    'proxy-connect-timeout',
    'proxy-body-size',
    'backend-protocol',
    'upstream-vhost',
    'rewrite-target',
    'server-snippet',
  );
  const annotations = fc.dictionary(annotation, fc.oneof(text, fc.constantFrom('0', '99999999')), { maxKeys: 1 });
  const fields = fc.record({
    texts: fc.dictionary(fc.constantFrom('host', 'path', 'service', 'secret'), text, { minKeys: 1, maxKeys: 2 }),
    annotations,
  });
  let count = 0;
  const property = fc.asyncProperty(fc.array(fields, { minLength: 10, maxLength: 10 }), async (all) => {
    for (const each of all) {
      const { host = `h${count}.test`, path = '', service = 'web', secret = '' } = each.texts;
      const secretName = `s${count}${secret}`;
      await fixture.secret(secretName, { 'tls.crt': cert, 'tls.key': key }, TLS);
      const http = { paths: [{ path: `/${path}`, pathType: 'Prefix', backend: to(service) }] };
      await fixture.apply(
        `i${count++}`,
        { rules: [{ host, http }], tls: [{ hosts: [host], secretName }] },
        nginx(each.annotations),
      );
    }
    await fixture.reloads();
    await run(proxy.program, { nginx: nginxDialect, haproxy }[proxy.name].checkArgs, { cwd: dir });
    for (const file of await readdir(dir, { withFileTypes: true }))
      if (file.isFile()) assert.doesNotMatch(await readFile(join(dir, file.name), 'utf8'), /sentinel/u);
  });
  await fc.assert(property, runs);
  t.strictSame(
    fixture.logs.filter((each) => Number(each['level']) > 30 && 'proxy' in each),
    [],
    'nothing was refused',
  );
  t.ok((await fixture.metric('naru_ingress_host_native')).filter((each) => each.endsWith(' 1')).length > runs.numRuns);
});
