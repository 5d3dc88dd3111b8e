// A node in a network namespace: a kube-proxy and its API server.
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import {
  endpointSlices,
  events,
  namespaces,
  networkPolicies,
  nodes,
  pods,
  services,
  type EndpointSlice,
  type KubeObject,
  type Resource,
  type Service,
} from '@naru/api';
import { RestClient } from '@naru/client';
import { parseFlags } from '@naru/component';
import { flags as flagTable, toOptions } from '../../packages/kube-proxy/src/flags.ts';
import { start } from '../../packages/kube-proxy/src/index.ts';
import { cleanUpAllModes } from '../../packages/kube-proxy/src/kernel-state.ts';
import { FakeApiServer, testEnvironment } from '@naru/testkit';

export type ProxyMode = 'nftables' | 'iptables' | 'ipvs';

export type NodeRequest =
  | {
      readonly do: 'proxy';
      readonly mode: ProxyMode;
      readonly nodeName: string;
      readonly nodeIP: string;
      readonly clusterCIDR: string;
      /** An alternative kube-proxy binary. */
      readonly program?: string | undefined;
    }
  /** Starts our kube-proxy, or `program`, with these flags, in place of the running one. */
  | { readonly do: 'launch'; readonly flags: readonly string[]; readonly program?: string | undefined }
  /** Stops the running kube-proxy, and does what `--cleanup` does. */
  | { readonly do: 'cleanup' }
  /** Deletes all Services and EndpointSlices. */
  | { readonly do: 'clear' }
  /** Lists the events, one `REASON NAME` per line. */
  | { readonly do: 'events' }
  | { readonly do: 'apply'; readonly service: Service; readonly slices: readonly EndpointSlice[] }
  | { readonly do: 'put'; readonly resource: keyof typeof resources; readonly object: KubeObject };

let server: string | undefined;
let api: RestClient | undefined;
let proxy: AsyncDisposable | undefined;

/** Creates or replaces the Service and its EndpointSlices, and deletes its other slices. */
async function apply(client: RestClient, service: Service, slices: readonly EndpointSlice[]): Promise<string> {
  const namespace = 'default';
  const put = async (): Promise<void> => {
    const { items: known } = await client.list(endpointSlices, { namespace });
    // Slices are updated in place, so that the Service never lacks endpoints.
    for (const slice of slices) {
      const present = known.find(({ metadata }) => metadata.name === slice.metadata.name);
      if (present === undefined) await client.create(endpointSlices, slice, { namespace });
      else await client.update(endpointSlices, { ...slice, metadata: present.metadata }, { namespace });
    }
    for (const { metadata } of known)
      if (!slices.some((each) => each.metadata.name === metadata.name))
        await client.delete(endpointSlices, metadata.name ?? '', { namespace });
    const old = await client.get(services, service.metadata.name ?? '', { namespace }).catch(() => undefined);
    if (old === undefined) await client.create(services, service, { namespace });
    else await client.update(services, { ...service, metadata: old.metadata }, { namespace });
  };
  await put();
  return 'applied';
}

/** Starts upstream's kube-proxy, with flags that keep it from changing machine-wide settings. */
function startProgram(program: string, given: readonly string[]): AsyncDisposable {
  const flags = {
    master: server ?? '',
    'kube-api-content-type': 'application/json',
    'iptables-min-sync-period': '0',
    'oom-score-adj': '0',
    'conntrack-max-per-core': '0',
    'conntrack-min': '0',
    'conntrack-tcp-timeout-established': '0',
    'conntrack-tcp-timeout-close-wait': '0',
  };
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
  const child: ChildProcess = spawn(program, [...args, ...given], { stdio: 'ignore' });
  const exited = once(child, 'exit');
  process.once('exit', () => child.kill('SIGKILL'));
  return {
    [Symbol.asyncDispose]: async () => {
      child.kill('SIGKILL');
      await exited;
    },
  };
}

const resources = { pods, namespaces, networkPolicies, nodes, services, endpointSlices } as const;

/** Creates or replaces the object. */
async function put(client: RestClient, resource: Resource, object: KubeObject): Promise<string> {
  const { name = '', namespace = '' } = object.metadata;
  const old = await client.get(resource, name, { namespace }).catch(() => undefined);
  if (old === undefined) await client.create(resource, object, { namespace });
  else await client.update(resource, { ...object, metadata: { ...old.metadata, ...object.metadata } }, { namespace });
  return 'put';
}

/** Stops the running kube-proxy. The API server stays, as when a kube-proxy is restarted. */
async function stopProxy(): Promise<RestClient> {
  await proxy?.[Symbol.asyncDispose]();
  proxy = undefined;
  return await connect();
}

async function connect(): Promise<RestClient> {
  server ??= await new FakeApiServer().start();
  return (api ??= new RestClient({ server }));
}

export async function answerAsNode(request: NodeRequest): Promise<string> {
  switch (request.do) {
    case 'proxy': {
      const client = await stopProxy();
      const { nodeName, nodeIP, clusterCIDR } = request;
      if (request.program !== undefined) {
        const status = { addresses: [{ type: 'InternalIP', address: nodeIP }] };
        await put(client, nodes, {
          apiVersion: 'v1',
          kind: 'Node',
          metadata: { name: nodeName },
          status,
        } as KubeObject);
        proxy = startProgram(request.program, [
          `--proxy-mode=${request.mode}`,
          `--hostname-override=${nodeName}`,
          `--cluster-cidr=${clusterCIDR},fd00:244::/32`,
          '--nodeport-addresses=primary',
        ]);
        return 'started';
      }
      const mode = {
        kind: request.mode,
        clusterCIDR: { IPv4: clusterCIDR, IPv6: 'fd00:244::/32' },
        masqueradeAll: false,
        masqueradeBit: 14,
        scheduler: 'rr',
        excludeCIDRs: [],
        strictARP: false,
        tcpTimeoutMs: 0,
        tcpFinTimeoutMs: 0,
        udpTimeoutMs: 0,
      } as const;
      const nodePortAddresses = { kind: 'primary' } as const;
      const options = { api: { server: server ?? '' }, nodeName, nodeIP, nodePortAddresses, mode, healthz: undefined };
      proxy = await start({ ...options, networkPolicies: 'enforce' }, testEnvironment());
      return 'started';
    }
    case 'apply':
      return api === undefined ? 'no API' : await apply(api, request.service, request.slices);
    case 'put':
      return await put(await connect(), resources[request.resource], request.object);
    case 'launch': {
      await stopProxy();
      if (request.program === undefined) {
        const values = parseFlags(flagTable, [`--master=${server}`, ...request.flags]);
        proxy = await start(await toOptions(values, testEnvironment()), testEnvironment());
      } else proxy = startProgram(request.program, request.flags);
      return 'started';
    }
    case 'cleanup':
      await stopProxy();
      await cleanUpAllModes([]);
      return 'cleaned';
    case 'clear': {
      const client = await connect();
      for (const resource of [services, endpointSlices] as readonly Resource[])
        for (const { metadata } of (await client.list(resource)).items)
          await client.delete(resource, metadata.name, { namespace: metadata.namespace ?? '' });
      return 'cleared';
    }
    case 'events': {
      const { items } = await (await connect()).list(events);
      return items.map(({ reason, involvedObject }) => `${reason} ${involvedObject.name}`).join('\n');
    }
    default:
      return request satisfies never;
  }
}
