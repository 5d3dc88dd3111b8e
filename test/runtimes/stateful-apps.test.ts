// RabbitMQ on three nodes and WordPress with its database, from examples/apps. Acknowledged writes survive failures of pods, nodes
// and the whole cluster, while clients keep writing.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import t, { type Test } from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { request } from 'undici';
import { requireContainerd, startContainerCluster } from '../containers/container-cluster.ts';
import { writeAppImages } from './app-images.ts';
import { killComponents, reboot } from './cluster-faults.ts';
import { logInAndUpload } from './wordpress-browser.ts';

const root = join(import.meta.dirname, '..', '..');
const NODES = 3;
const DEADLINE_MS = 180_000;
const TIMEOUT_MS = 10_000;
const PERIOD_MS = 250;
const author = { user: 'ada', password: 'ferry-landing' };

await requireContainerd(t);
const dir = await mkdtemp(join(tmpdir(), 'naru-apps-'));
const archive = await writeAppImages(dir);
if (archive === undefined) {
  await rm(dir, { recursive: true });
  t.plan(0, 'the images are made of Debian packages, which cannot be had');
  process.exit(0);
}
t.teardown(async () => await rm(dir, { recursive: true, force: true }));
const cluster = await startContainerCluster(t, { nodes: NODES });

const kubectl = async (args: string): Promise<string> => await cluster.kubectl(...args.split(' '));

async function ask(url: string, options: NonNullable<Parameters<typeof request>[1]> = {}): Promise<string> {
  // A new connection, so that the Service picks an endpoint again.
  const answer = await request(url, { reset: true, headersTimeout: TIMEOUT_MS, bodyTimeout: TIMEOUT_MS, ...options });
  const text = await answer.body.text();
  if (answer.statusCode >= 300) throw new Error(`${answer.statusCode}: ${text.slice(0, 500)}`);
  return text;
}

interface App {
  /** Writes an entry with that name. @throws Error if the outcome is unknown */
  readonly write: (name: string) => Promise<void>;
  /** The names of all entries. */
  readonly read: () => Promise<readonly string[]>;
  /** Whether reading has no side effects, so that it can be repeated. */
  readonly isReadOften: boolean;
}

/** Continuously writes unique entries to an application, and records the acknowledged ones. */
class User {
  readonly #name: string;
  readonly #app: App;
  readonly #acknowledged = new Set<string>();
  /** The error of each failed write. */
  readonly #failed = new Map<string, string>();
  readonly #done = new AbortController();
  readonly #writing: Promise<void>;

  constructor(name: string, app: App) {
    this.#name = name;
    this.#app = app;
    this.#writing = this.#write();
  }

  async #write(): Promise<void> {
    for (let i = 0; !this.#done.signal.aborted; i++) {
      const name = `entry-${i}`;
      await this.#app.write(name).then(
        () => this.#acknowledged.add(name),
        (error: unknown) => this.#failed.set(name, String(error)),
      );
      await delay(PERIOD_MS);
    }
  }

  /** Waits until writes succeed again, and then checks the acknowledged ones if reading has no side effects. */
  async goesOn(t: Test): Promise<void> {
    const before = this.#acknowledged.size;
    const hasWritten = (): void => {
      if (this.#acknowledged.size < before + 2) throw new Error(`${this.#name}: ${[...this.#failed.values()].at(-1)}`);
    };
    await eventually(hasWritten, { deadlineMs: DEADLINE_MS });
    if (this.#app.isReadOften) await this.#check(t);
  }

  /** Stops writing, and checks all entries. */
  async finish(t: Test): Promise<void> {
    this.#done.abort();
    await this.#writing;
    await this.#check(t);
  }

  /** Checks that every acknowledged entry is stored exactly once. */
  async #check(t: Test): Promise<void> {
    const acknowledged = [...this.#acknowledged];
    const found = await eventually(this.#app.read, { deadlineMs: DEADLINE_MS });
    const names = new Set(found);
    const lost = acknowledged.filter((name) => !names.has(name));
    t.same(lost, [], `${acknowledged.length} ${this.#name} were acknowledged, ${this.#failed.size} failed`);
    t.equal(found.length, names.size, 'no entry is duplicated');
  }
}

const addressOf = async (service: string): Promise<string> =>
  await kubectl(`get service ${service} -o jsonpath={.spec.clusterIP}`);

async function startBlog(): Promise<App> {
  await kubectl('rollout status deployment/blog --timeout=180s');
  const url = `http://${await addressOf('blog')}`;
  const { user, password } = author;
  const form = new URLSearchParams({
    weblog_title: 'Ferries',
    user_name: user,
    admin_password: password,
    admin_password2: password,
    pw_weak: '1',
    admin_email: 'ada@ferry.example',
  });
  const headers = { 'content-type': 'application/x-www-form-urlencoded' };
  // The installation creates the tables while the brokers start, and cannot be retried.
  const timeouts = { headersTimeout: DEADLINE_MS, bodyTimeout: DEADLINE_MS };
  await ask(`${url}/wp-admin/install.php?step=2`, { method: 'POST', headers, body: form.toString(), ...timeouts });
  const read = async (): Promise<readonly string[]> => {
    const titles: string[] = [];
    for (let before = -1; before < titles.length;) {
      before = titles.length;
      const query = `rest_route=/wp/v2/posts&_fields=title&per_page=100&orderby=id&order=asc&offset=${before}`;
      const posts = JSON.parse(await ask(`${url}/?${query}`)) as readonly { readonly title: { rendered: string } }[];
      titles.push(...posts.map(({ title }) => title.rendered));
    }
    return titles;
  };
  // As the editor in a browser does.
  const login = await request(`${url}/wp-login.php`, { method: 'POST', headers, body: `log=${user}&pwd=${password}` });
  await login.body.dump();
  const cookie = [login.headers['set-cookie'] ?? []]
    .flat()
    .map((each) => each.split(';')[0])
    .join('; ');
  const nonce = await ask(`${url}/wp-admin/admin-ajax.php?action=rest-nonce`, { headers: { cookie } });
  const json = { cookie, 'x-wp-nonce': nonce, 'content-type': 'application/json' };
  return {
    write: async (title) => {
      const body = JSON.stringify({ title, status: 'publish' });
      await ask(`${url}/?rest_route=/wp/v2/posts&_fields=id`, { method: 'POST', headers: json, body });
    },
    read,
    isReadOften: true,
  };
}

async function startBroker(): Promise<App> {
  await kubectl('rollout status statefulset/rabbitmq --timeout=180s');
  const url = `http://${await addressOf('rabbitmq-management')}:15672/api`;
  const headers = {
    authorization: `Basic ${Buffer.from('ferry:change-me').toString('base64')}`,
    'content-type': 'application/json',
  };
  const call = async (method: 'GET' | 'POST' | 'PUT', path: string, body?: object): Promise<unknown> => {
    const text = await ask(`${url}/${path}`, {
      method,
      headers,
      body: body === undefined ? null : JSON.stringify(body),
    });
    return text === '' ? undefined : JSON.parse(text);
  };
  await eventually(
    async () => {
      const nodes = (await call('GET', 'nodes')) as readonly { readonly running: boolean }[];
      if (nodes.filter(({ running }) => running).length < NODES) throw new Error(JSON.stringify(nodes));
    },
    { deadlineMs: DEADLINE_MS },
  );
  const settings = { 'x-queue-type': 'quorum', 'x-quorum-initial-group-size': NODES };
  await call('PUT', 'queues/%2F/departures', { durable: true, arguments: settings });
  return {
    write: async (payload) => {
      const message = {
        routing_key: 'departures',
        payload,
        payload_encoding: 'string',
        properties: { delivery_mode: 2 },
      };
      // It answers once a majority has it on disk.
      const answer = (await call('POST', 'exchanges/%2F/amq.default/publish', message)) as { readonly routed: boolean };
      if (!answer.routed) throw new Error('there is no such queue');
    },
    read: async () => {
      const all = { count: 100_000, ackmode: 'ack_requeue_true', encoding: 'auto' };
      const messages = (await call('POST', 'queues/%2F/departures/get', all)) as readonly {
        readonly payload: string;
      }[];
      return messages.map(({ payload }) => payload);
    },
    // Requeuing messages changes their order, on which replicas before RabbitMQ 4.1 do not agree.
    isReadOften: false,
  };
}

await cluster.naru('load', archive);
await kubectl(
  `apply -f ${join(root, 'examples', 'apps', 'blog.yaml')} -f ${join(root, 'examples', 'apps', 'rabbitmq.yaml')}`,
);
const apps = await Promise.all([startBlog(), startBroker()]);
await t.test('a browser logs in to WordPress through the HTTPS ingress and uploads a file', async (t) => {
  await logInAndUpload(t, cluster, author);
});
const users = apps.map((app, i) => new User(['posts', 'messages'][i] ?? '', app));

const faults: readonly (readonly [string, () => Promise<unknown>])[] = [
  [
    'the pods are deleted',
    async () => (await kubectl('delete pod -l app=blog')) && (await kubectl('delete pod rabbitmq-0')),
  ],
  [
    'the pods are deleted by force',
    async () =>
      (await kubectl('delete pod --force --grace-period=0 -l app=blog')) &&
      (await kubectl('delete pod --force --grace-period=0 rabbitmq-1')),
  ],
  ['the kubelets and the controller-manager are killed', async () => await killComponents(cluster)],
  [
    'a node is killed',
    async () => {
      const node = await kubectl('get pod -l app=blog,tier=db -o jsonpath={.items[0].spec.nodeName}');
      await cluster.naru('kill', node);
      await cluster.naru('restart', node);
    },
  ],
  [
    'the cluster is stopped and started',
    async () => {
      await cluster.naru('down');
      await cluster.up();
    },
  ],
  ['the machine is restarted', async () => await reboot(cluster)],
];
for (const [name, fault] of faults)
  await t.test(`writes continue after ${name}`, async (t) => {
    await fault();
    await Promise.all(users.map(async (user) => await user.goesOn(t)));
  });
await t.test('every acknowledged write is stored exactly once', async (t) => {
  for (const user of users) await user.finish(t);
});
