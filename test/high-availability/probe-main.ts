// Sends requests to the targets in its argument at a fixed rate, whether or not they are answered, and prints one JSON line for each.
// At the end of its input, it waits for the pending requests and exits.
import { randomUUID } from 'node:crypto';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { get, type ClientRequest, type IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { text } from 'node:stream/consumers';
import { loadKubeconfig } from '@naru/client';
import { nowMs, type Attempt, type Target } from './attempts.ts';

/** API requests come well within the second after which a stopping API server closes its idle connections. */
const intervalsMs = { write: 250, secret: 500, dns: 100, http: 100 } as const;
const timeoutsMs = { write: 10_000, secret: 30_000, dns: 2000, http: 3000 } as const;

async function bodyOf(sent: ClientRequest, status: number): Promise<string> {
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  // A later error also fails the read of the body.
  sent.on('error', () => undefined);
  const body = await text(response);
  if (response.statusCode !== status) throw new Error(`${response.statusCode} ${body}`);
  return body;
}

/** The result sends one request. Each DNS and HTTP request has its own socket, so that kube-proxy picks an endpoint anew. */
async function senderOf(target: Target): Promise<() => Promise<string>> {
  const timeout = timeoutsMs[target.kind];
  switch (target.kind) {
    case 'http':
      return async () => await bodyOf(get(target.url, { agent: false, signal: AbortSignal.timeout(timeout) }), 200);
    case 'dns':
      return async () => {
        const resolver = new Resolver({ timeout, tries: 1 });
        resolver.setServers([target.server]);
        const addresses = await resolver.resolve4(target.name);
        if (addresses.join() !== target.address) throw new Error(`wrong answer: ${addresses.join()}`);
        return target.address;
      };
    case 'secret':
    case 'write': {
      const { server, tls } = await loadKubeconfig(target.kubeconfig, { context: target.context });
      // A second idle connection could stay unused until a stopping API server closes it, and that races with the next request.
      const agent = new Agent({ ...tls, keepAlive: true, maxFreeSockets: 1 });
      const options = { agent, method: 'POST', headers: { 'content-type': 'application/json' } };
      return async () => {
        const name = randomUUID();
        const kind = target.kind === 'write' ? 'ConfigMap' : 'Secret';
        const url = `${server}/api/v1/namespaces/${target.namespace}/${kind.toLowerCase()}s`;
        const signal = AbortSignal.timeout(timeout);
        await bodyOf(
          request(url, { ...options, signal }).end(JSON.stringify({ apiVersion: 'v1', kind, metadata: { name } })),
          201,
        );
        if (kind === 'Secret') await bodyOf(request(url, { agent, signal }).end(), 200);
        return name;
      };
    }
    default:
      return target satisfies never;
  }
}

async function attempt(target: string, send: () => Promise<string>): Promise<void> {
  const startMs = nowMs();
  const outcome = await send().then(
    (result) => ({ ok: true, result }),
    (error: unknown) => ({ ok: false, result: String(error) }),
  );
  process.stdout.write(`${JSON.stringify({ target, startMs, endMs: nowMs(), ...outcome } satisfies Attempt)}\n`);
}

const timers: NodeJS.Timeout[] = [];
for (const [name, target] of Object.entries(JSON.parse(process.argv[2] ?? '') as Record<string, Target>)) {
  const send = await senderOf(target);
  timers.push(setInterval(() => void attempt(name, send), intervalsMs[target.kind]));
}
await text(process.stdin);
for (const each of timers) clearInterval(each);
