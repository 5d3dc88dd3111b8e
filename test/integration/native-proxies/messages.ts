// The corpus of the ingress's differential test, through the built-in proxy alone and with nginx or HAProxy in front.
import t from '@naru/testkit/tap';
import { IngressFixture, rule } from '../../../packages/ingress/test/ingress-fixture.ts';
import { corpus, differences, HOST } from '../../interop/ingress/corpus.ts';
import { Backend } from '../../interop/ingress/ingress-comparison.ts';
import { proxy } from './observed-ingress.ts';

/** The cases that a proxy's own parser decides on any host. Its version and timing decide whether it differs in them. */
const excepted = {
  nginx: /^request: (?:invalid percent-encoding|huge header)|^response: trailers/u,
  haproxy:
    /^request: (?:HTTP\/1.1 without Host|folded|huge header|length and|gzip)|^response: (?:empty reason|no last chunk \(|invalid chunk size \()/u,
}[proxy.name];

/** Whether the proxy also differs when it is configured by hand. naru's configuration allows no h2c tunnel. */
const differsByHand = (name: string): boolean =>
  !name.includes('h2c offer') &&
  (name.startsWith('response: equal lengths') ||
    differences.some(([cases, rivals]) => cases.test(name) && rivals.includes(proxy.name)));

async function answers(nativeProxy: typeof proxy | undefined, annotations = {}): Promise<unknown[]> {
  await using fixture = await IngressFixture.start({ nativeProxy });
  const backend = new Backend();
  await fixture.service('web', [await fixture.listen(backend.server)]);
  await fixture.apply('web', { rules: [rule(HOST, { '/': 'web' })] }, annotations);
  await fixture.ingress.configured();
  const ports = { port: fixture.ingress.httpPort, http2Port: `https://127.0.0.1:${fixture.ingress.httpsPort}` };
  return await Array.fromAsync(corpus, async (each) => await backend.exchange(ports, each));
}

const expected = await answers(undefined);
for (const isNative of [true, false])
  await t.test(
    `a ${isNative ? 'native' : 'passed-through'} host forwards messages as the built-in proxy does, except where the stock proxy differs`,
    async (t) => {
      const actual = await answers(proxy, isNative ? {} : { 'naru.dev/ingress-proxy': 'built-in' });
      for (const [i, { name }] of corpus.entries())
        if (!excepted.test(name) && !(isNative && differsByHand(name))) t.strictSame(actual[i], expected[i], name);
    },
  );
