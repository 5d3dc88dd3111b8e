// A whole control plane on a frozen clock, with requests whose bodies are YAML.
import { findCondition, type KubeObject } from '@naru/api';
import { RestClient } from '@naru/client';
import { testEnvironment } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import { parse } from 'yaml';
import { start } from '../src/index.ts';

interface Found extends KubeObject {
  readonly items: readonly Found[];
  readonly spec: Record<string, unknown>;
  readonly status: Record<string, unknown> & { readonly conditions?: { type: string; status: string }[] };
}

export const core = '/api/v1/namespaces/default';
export const container = 'containers: [{name: c, image: i}]';

/** The cluster has two nodes, and stops with the test. */
export async function startYamlCluster(t: Test) {
  const cleanup = new AsyncDisposableStack();
  const cluster = cleanup.use(await start({ nodes: 2, time: 'frozen' }, testEnvironment()));
  const connect = async (user: string, groups: string[] = []): Promise<RestClient> =>
    cleanup.use(new RestClient({ server: cluster.server, tls: await cluster.issueCertificate({ user, groups }) }));
  const admin = await connect('admin', ['system:masters']);

  t.teardown(async () => await cleanup.disposeAsync());

  /** Sends a request with a body in YAML, and lets the controllers react. */
  async function send(
    method: 'POST' | 'PATCH' | 'DELETE',
    path: string,
    yaml?: string,
    client = admin,
  ): Promise<Found> {
    const contentType = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const options = { body: yaml && (parse(yaml) as unknown), contentType };
    const response = await client.raw(method, path, options);
    await cluster.settle();
    return response as Found;
  }
  const get = async (path: string, client = admin): Promise<Found> => (await client.raw('GET', path)) as Found;
  const conditionOf = async (path: string, type: string) => findCondition((await get(path)).status.conditions, type);
  const createPod = async (name: string, spec = container) =>
    await send('POST', `${core}/pods`, `{metadata: {name: ${name}}, spec: {${spec}}}`);

  async function bindRole(user: string, role: string): Promise<void> {
    const binding = `{metadata: {name: ${user}}, roleRef: {kind: ClusterRole, name: ${role}}, subjects: [{kind: User, name: ${user}}]}`;
    await send('POST', '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings', binding);
  }

  return { cluster, admin, connect, send, get, conditionOf, createPod, bindRole };
}
