// The tour through a browser's WebSocket, which can send a token only as a subprotocol.
import { createHash, X509Certificate } from 'node:crypto';
import { launchBrowser } from '../../e2e/browser.ts';

/** Runs in the page, so it can use nothing else of this file. */
async function tour({ server, token }: { readonly server: string; readonly token: string }): Promise<string[]> {
  const lines: string[] = [];
  const maps = '/api/v1/namespaces/browser/configmaps';
  const write = async (method: string, path: string, body?: object): Promise<Response> =>
    await fetch(`https://${server}${maps}${path}`, {
      method,
      headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
      body: body === undefined ? null : JSON.stringify(body),
    });
  const observe = async (
    what: string,
    path: string,
    options: { protocols: readonly string[]; bearer?: string; onOpen?: () => Promise<unknown>; until?: string },
  ): Promise<void> => {
    const bearer = `base64url.bearer.authorization.k8s.io.${btoa(options.bearer ?? token).replaceAll('=', '')}`;
    const socket = new WebSocket(`wss://${server}${path}`, [bearer, ...options.protocols]);
    socket.binaryType = 'arraybuffer';
    const seen: string[] = [];
    socket.addEventListener('open', () => {
      seen.push(`opened with ${socket.protocol}`);
      void options.onOpen?.();
    });
    socket.addEventListener('message', ({ data }: { readonly data: string | ArrayBuffer }) => {
      const text = typeof data === 'string' ? data : new TextDecoder().decode(data);
      const event = /^\{"type":"(\w+)".*"name":"(\w+)".*\}\n$/u.exec(text)?.slice(1).join(' ');
      seen.push(`${typeof data === 'string' ? 'text' : 'binary'} ${event ?? JSON.stringify(text)}`);
      if (event !== undefined && event === options.until) socket.close(1000);
    });
    const code = await new Promise((resolve) => socket.addEventListener('close', (event) => resolve(event.code)));
    lines.push(`${what}: ${[...seen, `closed with ${String(code)}`].join(', ')}`);
  };

  const created = await write('POST', '', { metadata: { name: 'a' } });
  const { metadata } = (await created.json()) as { readonly metadata: { readonly resourceVersion: string } };
  const since = `resourceVersion=${metadata.resourceVersion}`;
  const protocols = ['base64.binary.k8s.io'];
  const onOpen = async (): Promise<unknown> =>
    await write('POST', '', { metadata: { name: 'b' } }).then(async () => await write('DELETE', '/a'));
  await observe('watch', `${maps}?watch=1&${since}`, { protocols, onOpen, until: 'DELETED a' });
  await observe('legacy path', `${maps.replace('/v1', '/v1/watch')}/b?${since}&timeoutSeconds=2`, { protocols });
  await observe('wrong token', `${maps}?watch=1&${since}`, { protocols, bearer: 'wrong' });
  await observe('two subprotocols', `${maps}?watch=1&${since}`, { protocols: ['a', 'b'] });
  const pod = '/api/v1/namespaces/default/pods/tour';
  await observe('log', `${pod}/log`, { protocols });
  await observe('exec', `${pod}/exec?command=echo&command=hello&stdout=true`, { protocols: ['v4.channel.k8s.io'] });
  return lines;
}

/** @param certificate the API server's, in PEM */
export async function browserTour(port: number, certificate: string, token: string): Promise<string[]> {
  const publicKey = new X509Certificate(certificate).publicKey.export({ type: 'spki', format: 'der' });
  const key = createHash('sha256').update(publicKey).digest('base64');
  await using browser = await launchBrowser({ host: 'localhost', key });
  const page = await browser.newPage();
  await page.goto(`https://localhost:${port}/healthz`);
  return await page.evaluate(tour, { server: `localhost:${port}`, token });
}
