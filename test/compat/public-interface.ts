// The public interface of a checkout. `node public-interface.ts ROOT` prints it as JSON.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { FastifyInstance } from 'fastify';
import type * as Client from '@naru/client';
import type * as Embedded from '@naru/embedded';
import type * as Naru from '@naru/naru';
import type * as Testkit from '@naru/testkit';

type NamesByOwner = Readonly<Record<string, readonly string[]>>;

export interface PublicInterface {
  /** The run-time exports of the `naru` module. The workspace packages are internal. */
  readonly exports: NamesByOwner;
  /** `--name type` by component or `naru COMMAND`. Every command has an entry. */
  readonly flags: NamesByOwner;
  /** `METHOD PATH` by package, and `VERB RESOURCE` by API group version. */
  readonly routes: NamesByOwner;
  /** The members of a `Cluster` as `name type`, and the options of `startCluster()` and of each method. */
  readonly startCluster: NamesByOwner;
}

/** Reads the pages that test/docs/flags.test.ts keeps equal to every `--help`. */
async function flagsOf(root: string): Promise<NamesByOwner> {
  const flags: Record<string, string[]> = {};
  for (const page of ['docs/reference/flags.md', 'docs/reference/cli.md'])
    for (const section of (await readFile(join(root, page), 'utf8')).split(/^## /mu)) {
      const [heading = ''] = section.split('\n', 1);
      if (/^[a-z]/u.test(heading)) flags[heading] = section.match(/(?<=^ {2})--\S+ \w+$/gmu) ?? [];
    }
  return flags;
}

const load = async <T>(root: string, name: string): Promise<T> =>
  (await import(join(root, 'packages', name, 'src', 'index.ts'))) as T;

/** Adds to `routes` the routes of each Fastify server that is created before disposal, under the package that creates it. */
function recordRoutes(routes: Record<string, string[]>): Disposable {
  const onServer = (message: unknown): void => {
    const [, owner = 'unknown'] = /\/packages\/([^/]+)\/src\//u.exec(new Error().stack ?? '') ?? [];
    (message as { readonly fastify: FastifyInstance }).fastify.addHook('onRoute', ({ method, url }) => {
      (routes[owner] ??= []).push(...[method].flat().map((each) => `${each} ${url.replaceAll(/:\w+/gu, ':')}`));
    });
  };
  subscribe('fastify.initialization', onServer);
  return { [Symbol.dispose]: () => void unsubscribe('fastify.initialization', onServer) };
}

/** The routes of the store, the API server and the kubelet, and the resources in the API server's discovery. */
async function routesOf(root: string): Promise<NamesByOwner> {
  const { start } = await load<typeof Embedded>(root, 'embedded');
  const { RestClient } = await load<typeof Client>(root, 'client');
  const { testEnvironment } = await load<typeof Testkit>(root, 'testkit');
  const routes: Record<string, string[]> = {};
  using _ = recordRoutes(routes);
  await using cluster = await start({ nodes: 1 }, testEnvironment());
  await using client = new RestClient(cluster.api);
  const { paths } = (await client.raw('GET', '/')) as { readonly paths: readonly string[] };
  (routes['apiserver'] ??= []).push(...paths.map((path) => `GET ${path}`));
  for (const path of paths.filter((each) => /^\/(?:api|apis\/[^/]+)\/v\w+$/u.test(each))) {
    const { resources } = (await client.raw('GET', path)) as {
      readonly resources: readonly { readonly name: string; readonly verbs: readonly string[] }[];
    };
    routes[path] = resources.flatMap(({ name, verbs }) => verbs.map((verb) => `${verb} ${name}`));
  }
  return routes;
}

/** The error for an unknown option lists the valid ones. */
async function startClusterOf(root: string): Promise<NamesByOwner> {
  const { startCluster } = await load<typeof Naru>(root, 'naru');
  await using cluster = await startCluster({ nodes: 0, controllers: [] });
  const unknown = { unknown: true } as never;
  const calls = {
    startCluster: startCluster(unknown),
    apply: cluster.apply([], unknown),
    get: cluster.get('Pod/a', unknown),
    list: cluster.list('Pod', unknown),
    delete: cluster.delete('Pod/a', unknown),
    waitFor: cluster.waitFor('Pod/a', undefined, unknown),
    waitForDeletion: cluster.waitForDeletion('Pod/a', unknown),
    settle: cluster.settle(unknown),
    advance: cluster.advance(0, unknown),
    failPod: cluster.failPod('Pod/a', unknown),
    kubeconfigFor: cluster.kubeconfigFor(unknown),
    runOperator: cluster.runOperator(unknown),
    explore: cluster.explore(unknown),
  };
  const options = Object.entries(calls).map(async ([name, call]) => {
    const message = await (call as Promise<unknown>).then(String, String);
    const [, list] = /the options are (.*)/u.exec(message) ?? [];
    if (list === undefined) throw new Error(`${name}() does not list its options: ${message}`);
    return [`${name}()`, list.split(', ')] as const;
  });
  const membersOf = (object: object): string[] =>
    Reflect.ownKeys(object).map((key) => `${String(key)} ${typeof Reflect.get(object, key)}`);
  return {
    ...Object.fromEntries(await Promise.all(options)),
    Cluster: membersOf(cluster),
    'Cluster.clock': membersOf(cluster.clock),
    Attachment: membersOf(await cluster.attach({ idle: () => undefined })),
  };
}

export async function publicInterfaceOf(root: string): Promise<PublicInterface> {
  return {
    exports: { '@naru/naru': Object.keys(await load<typeof Naru>(root, 'naru')) },
    flags: await flagsOf(root),
    routes: await routesOf(root),
    startCluster: await startClusterOf(root),
  };
}

if (process.argv[1] === import.meta.filename)
  process.stdout.write(`${JSON.stringify(await publicInterfaceOf(process.argv[2] ?? '.'), undefined, 2)}\n`);
