// The corpus of the ingress's differential test, through the built-in proxy alone and with nginx or HAProxy in front.
import t from '@naru/testkit/tap';
import { IngressFixture, nginx, rule } from '../../../packages/ingress/test/ingress-fixture.ts';
import { corpus, HOST } from '../../interop/ingress/corpus.ts';
import { Backend } from '../../interop/ingress/ingress-comparison.ts';
import { proxy } from './observed-ingress.ts';

/**
 * The cases that a proxy's own parser decides, on any host or only on a native one. Its version and timing decide whether it differs
 * in them. `differences` in the corpus has the reasons.
 */
const excepted = {
  nginx: {
    any: /^request: (?:invalid percent-encoding|huge header)|^response: trailers/u,
    native:
      /^response: (?:header named by|unrequested 100|equal lengths|different lengths|invalid length|length and|gzip|folded|space before|header without)/u,
  },
  haproxy: {
    any: /^request: (?:HTTP\/1.1 without Host|folded|huge header|length and|gzip)|^response: (?:empty reason|no last chunk \(|invalid chunk size \()/u,
    native: /header with NUL|^response: (?:header named by|length and|folded|space before)/u,
  },
}[proxy.name];

async function answers(nativeProxy: typeof proxy | undefined, annotations = {}): Promise<unknown[]> {
  await using fixture = await IngressFixture.start({ nativeProxy });
  const backend = new Backend();
  await fixture.service('web', [await fixture.listen(backend.server)]);
  await fixture.apply('web', { rules: [rule(HOST, { '/': 'web' })] }, nginx(annotations));
  await fixture.ingress.configured();
  const ports = { port: fixture.ingress.httpPort, http2Port: `https://127.0.0.1:${fixture.ingress.httpsPort}` };
  return await Array.fromAsync(corpus, async (each) => await backend.exchange(ports, each));
}

const expected = await answers(undefined);
for (const isNative of [true, false])
  await t.test(
    `a ${isNative ? 'native' : 'passed-through'} host forwards messages as the built-in proxy does`,
    async (t) => {
      const actual = await answers(proxy, isNative ? {} : { 'allowlist-source-range': '127.0.0.1' });
      for (const [i, { name }] of corpus.entries())
        if (!excepted.any.test(name) && !(isNative && excepted.native.test(name)))
          t.strictSame(actual[i], expected[i], name);
    },
  );
