import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { messageOf } from '@naru/component/message-of';
import { startCluster } from '@naru/naru';
import t from '@naru/testkit/tap';

await using cluster = await startCluster();
await using mocks = new AsyncDisposableStack();

const deployment = (name: string, spec = {}): object => ({
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name },
  spec: {
    selector: { matchLabels: { name } },
    template: { metadata: { labels: { name } }, spec: { containers: [{ name, image: name }], ...spec } },
  },
});
await cluster.apply([
  deployment('isolated', { containers: [{ name: 'manager', image: 'manager', ports: [{ containerPort: 8081 }] }] }),
  deployment('shared', { hostNetwork: true }),
]);

/** The mock answers only when its client has finished writing. @returns its port */
async function startMock(name: string): Promise<number> {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket.once('data', (word) => socket.on('end', () => socket.end(`${word.toString()} ${name}`)));
  });
  await once(mocks.use(server).listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}
const [one, two] = [await startMock('one'), await startMock('two')];

/** The program exits before its first request, so the start's error has its output and the warnings. */
async function dial(addresses: readonly string[], options: object): Promise<string> {
  const command = [process.execPath, 'dialing-program.ts', ...addresses];
  const operator = { deployment: 'isolated', command, cwd: import.meta.dirname, ...options };
  return await cluster.runOperator({ operator }).then(() => 'started', messageOf);
}

await t.test('a stand-in reaches its outside service, and no other port or address', async (t) => {
  const addresses = [`localhost:${one}`, `127.0.0.1:${one}`, `127.0.0.1:${two}`, `127.0.0.2:${one}`];
  t.match(
    await dial(addresses, { outsideServices: [`localhost:${one}`] }),
    /\nping one, ping one, ECONNREFUSED, ECONNREFUSED$/u,
  );
});

await t.test('names and IP addresses are aliases that can share a port', async (t) => {
  const targets = { 'one.test:443': one, 'two.test:443': two, '192.0.2.1:443': one, '192.0.2.1:80': two };
  const outsideServices = Object.entries(targets).map(([alias, port]) => `${alias}=127.0.0.1:${port}`);
  t.match(
    await dial([...Object.keys(targets), `one.test:${one}`], { outsideServices }),
    /\nping one, ping two, ping one, ping two, ECONNREFUSED$/u,
  );
});

await t.test('a warning names an outside service that is down', async (t) => {
  const address = `127.0.0.2:${one}`;
  t.match(
    await dial([address], { outsideServices: [address] }),
    /warning: the operator could not connect to the outside service 127\.0\.0\.2:\d+: ECONNREFUSED/u,
  );
});

await t.test("on the host's network, an alias is an error, and a plain address works", async (t) => {
  const address = `127.0.0.1:${one}`;
  t.match(
    await dial([], { deployment: 'shared', outsideServices: [`one.test:80=${address}`] }),
    /an alias needs the operator's own network/u,
  );
  t.match(await dial([address], { deployment: 'shared', outsideServices: [address] }), /\nping one$/u);
});

await t.test('an outside service that cannot work is an error', async (t) => {
  const errorOf = async (...outsideServices: string[]): Promise<string> => await dial([], { outsideServices });
  t.match(await errorOf('8200'), /"outsideServices" must be an array of HOST:PORT or ALIAS:PORT=HOST:PORT/u);
  t.match(await errorOf(`a:80=localhost:${one}`, `a:80=localhost:${two}`), /another one has the same address/u);
  t.match(await errorOf(`a:8081=localhost:${one}`), /uses the operator's own port 8081/u);
  t.match(await dial([], { deployment: undefined, outsideServices: [] }), /requires the option "deployment"/u);
});
