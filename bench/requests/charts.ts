/** Installs a generated chart with the real Helm and kubectl. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runProgram } from '@naru/testkit';
import { stringify } from 'yaml';
import { ensureHelm, ensureKubectl } from '../../scripts/programs.ts';
import type { ApiSystem } from '../apiserver/api-system.ts';
import { writeKubeconfig } from '../apiserver/component-access.ts';
import { configMap, deployment, service } from '../apiserver/objects.ts';
import type { Costs } from './cost.ts';

const INSTALL_TIMEOUT_MS = 300_000;
const apiGroup = 'rbac.authorization.k8s.io';

function application(name: string): readonly object[] {
  const metadata = { name };
  return [
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata },
    { ...configMap(name), metadata },
    {
      apiVersion: `${apiGroup}/v1`,
      kind: 'RoleBinding',
      metadata,
      roleRef: { apiGroup, kind: 'ClusterRole', name: 'view' },
      subjects: [{ kind: 'ServiceAccount', name }],
    },
    deployment(name),
    service(name),
  ];
}

async function writeChart(chart: string, objects: readonly object[]): Promise<void> {
  await mkdir(join(chart, 'templates'), { recursive: true });
  await writeFile(join(chart, 'Chart.yaml'), stringify({ apiVersion: 'v2', name: 'shop', version: '1.0.0' }));
  const documents = objects.map((each) => stringify(each, { aliasDuplicateObjects: false }));
  await writeFile(join(chart, 'templates', 'all.yaml'), documents.join('---\n'));
}

/** Runs a client in a new namespace, with a discovery cache that outlasts the run. */
async function runIn(system: ApiSystem, namespace: string, program: string, args: readonly string[]): Promise<void> {
  await system.call('POST', '/api/v1/namespaces', { metadata: { name: namespace } });
  const env = { HOME: system.dir, KUBECONFIG: await writeKubeconfig(system) };
  await runProgram(program, [...args, `--namespace=${namespace}`], { env, timeoutMs: INSTALL_TIMEOUT_MS });
}

export async function measureCharts(costs: Costs): Promise<void> {
  const [helm, kubectl] = [await ensureHelm(), await ensureKubectl()];
  for (const [applications, count] of [
    [1, 4],
    [40, 1],
  ] as const) {
    const objects = Array.from({ length: applications }, (_, i) => application(`app-${i}`)).flat();
    const chart = join(costs.systems.ours.dir, `chart-${applications}`);
    await writeChart(chart, objects);
    for (const [name, program, args] of [
      ['helm', helm, ['install', 'shop', chart]],
      ['kubectl', kubectl, ['apply', `--filename=${join(chart, 'templates')}`]],
    ] as const)
      await costs.measure({
        title: `${name} ${args[0]} of ${objects.length} objects`,
        count,
        run: async (_, turn, system) => await runIn(system, `${name}-${applications}-${turn}`, program, args),
      });
  }
}
