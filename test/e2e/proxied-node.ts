// A node in a network namespace: a kube-proxy, and the API server that tells it of Services.
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import {
  endpointSlices,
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
import { start } from '../../packages/kube-proxy/src/index.ts';
import { FakeApiServer, testEnvironment } from '@naru/testkit';

export type ProxyMode = 'nftables' | 'iptables' | 'ipvs';

export type NodeRequest =
  | {
      readonly do: 'proxy';
      readonly mode: ProxyMode;
      readonly nodeName: string;
      readonly nodeIP: string;
      readonly clusterCIDR: string;
      /** Another kube-proxy than ours. */
      readonly program?: string | undefined;
    }
  | { readonly do: 'apply'; readonly service: Service; readonly slices: readonly EndpointSlice[] }
  | { readonly do: 'put'; readonly resource: 'pods' | 'namespaces' | 'networkPolicies'; readonly object: KubeObject };

let server: string | undefined;
let api: RestClient | undefined;
let proxy: AsyncDisposable | undefined;

/** Makes the Service and its slices what they are here; without slices it has none. */
async function apply(client: RestClient, service: Service, slices: readonly EndpointSlice[]): Promise<string> {
  const namespace = 'default';
  const put = async (): Promise<void> => {
    const { items: known } = await client.list(endpointSlices, { namespace });
    // In their place: without any for a moment, the Service would have no endpoints.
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

/** Kubernetes' own, which leaves alone what the machine's namespaces share. */
async function startProgram(
  { program = '', mode, nodeName, nodeIP, clusterCIDR }: Extract<NodeRequest, { do: 'proxy' }>,
  client: RestClient,
): Promise<AsyncDisposable> {
  const status = { addresses: [{ type: 'InternalIP', address: nodeIP }] };
  await put(client, nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: nodeName }, status } as KubeObject);
  const flags = {
    master: server ?? '',
    'kube-api-content-type': 'application/json',
    'proxy-mode': mode,
    'hostname-override': nodeName,
    'cluster-cidr': `${clusterCIDR},fd00:244::/32`,
    'nodeport-addresses': 'primary',
    'oom-score-adj': '0',
    'conntrack-max-per-core': '0',
    'conntrack-min': '0',
    'conntrack-tcp-timeout-established': '0',
    'conntrack-tcp-timeout-close-wait': '0',
  };
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
  const child: ChildProcess = spawn(program, args, { stdio: 'ignore' });
  const exited = once(child, 'exit');
  process.once('exit', () => child.kill('SIGKILL'));
  return {
    [Symbol.asyncDispose]: async () => {
      child.kill('SIGKILL');
      await exited;
    },
  };
}

const resources = { pods, namespaces, networkPolicies } as const;

/** Makes the object what it is here. */
async function put(client: RestClient, resource: Resource, object: KubeObject): Promise<string> {
  const { name = '', namespace = '' } = object.metadata;
  const old = await client.get(resource, name, { namespace }).catch(() => undefined);
  if (old === undefined) await client.create(resource, object, { namespace });
  else await client.update(resource, { ...object, metadata: { ...old.metadata, ...object.metadata } }, { namespace });
  return 'put';
}

export async function answerAsNode(request: NodeRequest): Promise<string> {
  switch (request.do) {
    case 'proxy': {
      // Again: as when it is restarted.
      await proxy?.[Symbol.asyncDispose]();
      server ??= await new FakeApiServer().start();
      api ??= new RestClient({ server });
      if (request.program !== undefined) {
        proxy = await startProgram(request, api);
        return 'started';
      }
      const { nodeName, nodeIP, clusterCIDR } = request;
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
      const options = { api: { server }, nodeName, nodeIP, nodePortAddresses, mode, healthz: undefined };
      proxy = await start({ ...options, networkPolicies: 'enforce' }, testEnvironment());
      return 'started';
    }
    case 'apply':
      return api === undefined ? 'no API' : await apply(api, request.service, request.slices);
    case 'put':
      if (api === undefined) return 'no API';
      return await put(api, resources[request.resource], request.object);
    default:
      return request satisfies never;
  }
}
