import { setTimeout as delay } from 'node:timers/promises';
import {
  deployments,
  endpointSlices,
  isAlreadyExists,
  isNotFound,
  isStatusError,
  jobs,
  pods,
  replicaSets,
  services,
  type KubeObject,
  type PodTemplateSpec,
  type Resource,
} from '@naru/api';
import { listAll, RestClient, type RestClientOptions } from '@naru/client';
import type { SeededRandom } from '@naru/testkit';
import { describeError } from './object-clients.ts';
import type { Workloads } from './workload-check.ts';

const TIMEOUT_MS = 8000;
const RETRY_MS = 250;
const PAUSE_MS = 600;
const DEPLOYMENTS_MAX = 6;
const JOBS_MAX = 30;
/** How long pods stay bound to an unreachable node. */
const TOLERATION_SECONDS = 2;

function templateOf(app: string, annotations: Readonly<Record<string, string>>): PodTemplateSpec {
  const lost = ['not-ready', 'unreachable'].map((each) => ({
    key: `node.kubernetes.io/${each}`,
    operator: 'Exists',
    effect: 'NoExecute',
    tolerationSeconds: TOLERATION_SECONDS,
  }));
  return {
    metadata: { labels: { app }, annotations },
    spec: { containers: [{ name: 'main', image: 'example.org/main:1' }], tolerations: lost },
  };
}

/** Clients that deploy, scale, roll out and delete workloads, and start Jobs. Each retries until it gets a response. */
export class WorkloadClients {
  readonly problems: string[] = [];
  /** The number of completed requests. */
  steps = 0;
  readonly #api: RestClientOptions;
  readonly #namespace: string;
  readonly #stop = new AbortController();
  readonly #done: Promise<unknown>;
  /** Names by kind; `false` means deleted. A workload may reappear if one of its creation attempts got no response. */
  readonly #wanted = new Map<string, boolean>();
  readonly #uncertain = new Set<string>();

  constructor(options: { readonly api: RestClientOptions; readonly namespace: string; readonly random: SeededRandom }) {
    this.#api = options.api;
    this.#namespace = options.namespace;
    const { random } = options;
    this.#done = Promise.all([this.#deploy(random.fork()), this.#startJobs(random.fork())]);
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#done;
  }

  async #until(random: SeededRandom, step: (client: RestClient, n: number) => Promise<void>): Promise<void> {
    await using client = new RestClient({ ...this.#api, timeoutMs: TIMEOUT_MS, connections: 1 });
    for (let n = 0; !this.#stop.signal.aborted; n++) {
      await step(client, n);
      await delay(random.next() * 2 * PAUSE_MS);
    }
  }

  async #deploy(random: SeededRandom): Promise<void> {
    const names: string[] = [];
    await this.#until(random, async (client, n) => {
      const kind = random.next();
      if (names.length === 0 || (kind < 0.3 && names.length < DEPLOYMENTS_MAX)) {
        const name = `d-${n}`;
        names.push(name);
        const metadata = { name, namespace: this.#namespace };
        const spec = {
          replicas: random.integer(1, 6),
          selector: { matchLabels: { app: name } },
          template: templateOf(name, { version: '0' }),
        };
        await this.#create(client, deployments, { apiVersion: 'apps/v1', kind: 'Deployment', metadata, spec });
        const ports = [{ port: 80 }];
        await this.#create(client, services, {
          apiVersion: 'v1',
          kind: 'Service',
          metadata,
          spec: { selector: { app: name }, ports },
        });
        return;
      }
      const name = random.pick(names);
      if (kind < 0.6) await this.#patch(client, name, { replicas: random.integer(0, 8) });
      else if (kind < 0.85)
        await this.#patch(client, name, { template: { metadata: { annotations: { version: `${n}` } } } });
      else {
        names.splice(names.indexOf(name), 1);
        await this.#delete(client, deployments, name);
        await this.#delete(client, services, name);
      }
    });
  }

  async #startJobs(random: SeededRandom): Promise<void> {
    await this.#until(random, async (client, n) => {
      if (n >= JOBS_MAX) return;
      const name = `j-${n}`;
      const completions = random.integer(1, 5);
      const life = { 'hollow.naru.dev/runs-for': `${random.integer(200, 3000)}ms` };
      const template = templateOf(name, life);
      await this.#create(client, jobs, {
        apiVersion: 'batch/v1',
        kind: 'Job',
        metadata: { name, namespace: this.#namespace },
        spec: {
          completions,
          parallelism: random.integer(1, 3),
          backoffLimit: 100,
          template: { ...template, spec: { containers: [], ...template.spec, restartPolicy: 'Never' } },
        },
      });
      if (random.chance(0.15)) await this.#delete(client, jobs, name);
    });
  }

  /** Retries until there is a response, even after `stop`, so that every outcome is known. @returns whether the first attempt succeeded */
  async #persist(what: string, ask: () => Promise<unknown>, isDone: (error: unknown) => boolean): Promise<boolean> {
    for (let tries = 0; ; tries++)
      try {
        await ask();
        this.steps++;
        return tries === 0;
      } catch (error) {
        if (tries > 0 && isDone(error)) return false;
        if (isStatusError(error) && error.code < 429 && error.code !== 409) {
          this.problems.push(`${what}: ${describeError(error)}`);
          return false;
        }
        await delay(RETRY_MS);
      }
  }

  async #create<T extends KubeObject>(client: RestClient, resource: Resource<T>, object: T): Promise<void> {
    const id = `${resource.resource}/${object.metadata.name}`;
    const atOnce = await this.#persist(
      `create ${id}`,
      async () => await client.create(resource, object),
      isAlreadyExists,
    );
    if (!atOnce) this.#uncertain.add(id);
    this.#wanted.set(id, true);
  }

  async #patch(client: RestClient, name: string, spec: object): Promise<void> {
    const at = { namespace: this.#namespace };
    await this.#persist(
      `patch ${name}`,
      async () => await client.patch(deployments, name, 'strategic', { spec }, at),
      () => false,
    );
  }

  async #delete<T extends KubeObject>(client: RestClient, resource: Resource<T>, name: string): Promise<void> {
    const body = { propagationPolicy: 'Background' } as const;
    await this.#persist(
      `delete ${resource.resource}/${name}`,
      async () => await client.delete(resource, name, { namespace: this.#namespace, body }),
      isNotFound,
    );
    this.#wanted.set(`${resource.resource}/${name}`, false);
  }

  /** Lists the current workloads. */
  async read(client: RestClient): Promise<Workloads> {
    const all = async <T extends KubeObject>(resource: Resource<T>): Promise<readonly T[]> =>
      (await listAll(client, resource, { namespace: this.#namespace })).items;
    return {
      deployments: await all(deployments),
      replicaSets: await all(replicaSets),
      jobs: await all(jobs),
      services: await all(services),
      endpointSlices: await all(endpointSlices),
      pods: await all(pods),
    };
  }

  /** Compares the existing workloads with the acknowledged requests. */
  check(workloads: Workloads): string[] {
    const there = new Set(
      (['deployments', 'jobs', 'services'] as const).flatMap((kind) =>
        workloads[kind].map(({ metadata }) => `${kind}/${metadata.name}`),
      ),
    );
    return [...this.#wanted].flatMap(([id, isWanted]) => {
      if (isWanted === there.has(id) || (!isWanted && this.#uncertain.has(id))) return [];
      return [isWanted ? `${id} is missing, but was never deleted` : `${id} exists, but was deleted`];
    });
  }
}
