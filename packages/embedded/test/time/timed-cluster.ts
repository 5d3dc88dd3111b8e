import type { Test } from '@naru/testkit/tap';
import { builtInResources, parseTime, type KubeObject, type Resource, type Stored } from '@naru/api';
import { RestClient } from '@naru/client';
import { start, type EmbeddedOptions } from '@naru/embedded';
import { testEnvironment } from '@naru/testkit';

export const inDefault = { namespace: 'default' };

/** Starts a cluster, by default with frozen time, and stops it after the test. */
export async function startTimed(t: Test, options: Partial<EmbeddedOptions> = {}, environment = testEnvironment()) {
  const cluster = await start({ nodes: 1, time: 'frozen', ...options }, environment);
  const client = new RestClient(cluster.api);
  t.teardown(async () => {
    await client[Symbol.asyncDispose]();
    await cluster[Symbol.asyncDispose]();
  });
  return {
    cluster,
    client,
    /** Creates an object, in the default namespace unless it names another. */
    async create(kind: string, name: string, { metadata, ...fields }: Record<string, object> = {}): Promise<void> {
      const resource = builtInResources.find((each) => each.kind === kind);
      if (resource === undefined) throw new Error(`unknown kind ${kind}`);
      const apiVersion = [resource.group, resource.version].filter((part) => part !== '').join('/');
      const scope = resource.namespaced ? { ...inDefault, ...metadata } : {};
      await client.create(resource, { apiVersion, kind, metadata: { name, ...metadata }, ...fields }, scope);
    },
    list: async <T extends KubeObject>(resource: Resource<T>): Promise<readonly Stored<T>[]> =>
      (await client.list(resource, resource.namespaced ? inDefault : {})).items,
    /** Advances to the next multiple of `periodMs`, so that timestamps, which have whole seconds, are exact. */
    async align(periodMs = 1000): Promise<(timestamp: string | undefined) => number> {
      await cluster.advance(periodMs - (cluster.now() % periodMs));
      const originMs = cluster.now();
      return (timestamp) => (parseTime(timestamp) - originMs) / 1000;
    },
    /** Records each time at which `advance` stops from now on. */
    recordStops(): number[] {
      const stops: number[] = [];
      cluster.time.attach({
        idle: async () => {},
        nextTimer: async () => undefined,
        advanceTo: async (ms) => void stops.push(ms),
      });
      return stops;
    },
  };
}

/** A pod or pod template. `hollow` holds annotations of hollow nodes without their prefix. */
export function podOf(spec: object = {}, hollow: Record<string, string> = {}, app = 'app') {
  const annotations = Object.fromEntries(
    Object.entries(hollow).map(([key, value]) => [`hollow.naru.dev/${key}`, value]),
  );
  return {
    metadata: { labels: { app }, annotations },
    spec: { containers: [{ name: 'main', image: 'app' }], ...spec },
  };
}

export function workloadOf(spec: object, template = podOf()) {
  return { spec: { selector: { matchLabels: template.metadata.labels }, template, ...spec } };
}

export function jobOf(spec: object = {}, hollow: Record<string, string> = {}) {
  return { spec: { template: podOf({ restartPolicy: 'Never' }, hollow, 'job'), ...spec } };
}
