// Checks that kube-scheduler 1.34 has the outcomes that the scheduler's scenarios and configuration cases expect.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import { RestClient } from '@naru/client';
import { parseConfig, defaultConfig, type SchedulerConfig } from '@naru/scheduler';
import t from '@naru/testkit/tap';
import {
  invalidConfigs,
  notPortableConfigs,
  orderedConfigs,
  validConfigs,
} from '../../packages/scheduler/test/config-cases.ts';
import { ScenarioCluster } from '../../packages/scheduler/test/scenario-cluster.ts';
import { scenarios } from '../../packages/scheduler/test/scenarios.ts';
import { UpstreamParts } from './upstream-parts.ts';
import { upstreamProgram } from './upstream-programs.ts';

const parts = await UpstreamParts.prepare();
t.teardown(async () => await parts[Symbol.asyncDispose]());
await parts.startApiserver('ours');
const client = new RestClient({
  server: `https://127.0.0.1:${parts.port}`,
  bearerToken: 'secret',
  insecureSkipTlsVerify: true,
});
t.teardown(async () => await client[Symbol.asyncDispose]());
await ScenarioCluster.prepare(client);

function runScheduler(...flags: readonly string[]) {
  const access = [`--kubeconfig=${parts.kubeconfig}`, `--master=https://127.0.0.1:${parts.port}`, '--secure-port=0'];
  const child = spawn(upstreamProgram('kube-scheduler'), [...access, ...flags], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  const log = readText(child.stderr);
  const exited = once(child, 'exit').then(([code]) => code as number | null);
  return {
    exited,
    log,
    async [Symbol.asyncDispose]() {
      child.kill('SIGKILL');
      await exited;
    },
  };
}

const written = join(parts.dir, 'written.yaml');

await t.test('the file that kube-scheduler writes gives the default configuration', async (t) => {
  t.equal(await runScheduler(`--write-config-to=${written}`).exited, 0);
  const summary = ({ profiles, ...rest }: SchedulerConfig) => ({
    ...rest,
    kubeconfig: undefined,
    warnings: undefined,
    profiles: profiles.map(({ filters, scorers, ...profile }) => ({
      ...profile,
      filters: filters.map(({ name }) => name),
      // DynamicResources scores since 1.35.
      scorers: scorers
        .filter(({ plugin }) => plugin.name !== 'DynamicResources')
        .map(({ plugin, weight }) => [plugin.name, weight]),
    })),
  });
  t.strictSame(summary(parseConfig(await readFile(written, 'utf8'))), summary(defaultConfig()));
});

await t.test('kube-scheduler accepts the valid files and refuses the invalid ones', async (t) => {
  const path = join(parts.dir, 'config.yaml');
  const exitCode = async (text: string) => {
    await writeFile(path, text);
    return await runScheduler(`--config=${path}`, `--write-config-to=${written}`).exited;
  };
  for (const [name, text] of Object.entries(validConfigs)) t.equal(await exitCode(text), 0, name);
  for (const [name, [text]] of Object.entries({ ...invalidConfigs, ...notPortableConfigs }))
    t.equal(await exitCode(text), 1, name);
});

/** The names of the plugins that kube-scheduler runs with this file, by extension point. */
async function upstreamPlugins(text: string): Promise<Record<string, string[]>> {
  const path = join(parts.dir, 'config.yaml');
  await writeFile(path, text);
  const log = await runScheduler(`--config=${path}`, `--write-config-to=${written}`, '-v=2').log;
  const [, json = '{}'] = / Plugins=(\{.*\})$/mu.exec(log) ?? [];
  const sets = JSON.parse(json) as Record<string, { Enabled: { Name: string }[] | null }>;
  return Object.fromEntries(
    Object.entries(sets).map(([point, { Enabled }]) => [
      point.charAt(0).toLowerCase() + point.slice(1),
      (Enabled ?? []).map(({ Name }) => Name),
    ]),
  );
}

await t.test('filters run in the order of kube-scheduler, apart from one that is newer than 1.34', async (t) => {
  for (const [name, text] of Object.entries(orderedConfigs))
    t.same(
      parseConfig(text)
        .profiles[0]?.filters.map((plugin) => plugin.name)
        .filter((each) => each !== 'NodeDeclaredFeatures'),
      (await upstreamPlugins(text))['filter'],
      name,
    );
});

await t.test('enabling a plugin is portable at the points where kube-scheduler runs it', async (t) => {
  const { multiPoint: _, ...byPoint } = await upstreamPlugins(orderedConfigs.defaults);
  // It scores since 1.35.
  byPoint['score']?.push('DynamicResources');
  const all = [...new Set(Object.values(byPoint).flat())];
  t.equal(Object.keys(byPoint).length, 12);
  for (const [point, expected] of Object.entries(byPoint)) {
    const isPortable = (name: string): boolean => {
      const { warnings = [] } = parseConfig(
        `${orderedConfigs.defaults}profiles: [{ plugins: { ${point}: { enabled: [{ name: ${name} }] } } }]`,
      );
      return !warnings.some((warning) => warning.includes('not portable'));
    };
    t.same(new Set(all.filter(isPortable)), new Set(expected), point);
  }
});

for (const [name, run] of Object.entries(scenarios))
  await t.test(name, async (t) => {
    await using cluster = new ScenarioCluster(
      client,
      async () =>
        await Promise.resolve(runScheduler('--leader-elect=false', '--feature-gates=DRAExtendedResource=true')),
    );
    await run(cluster, t);
  });
