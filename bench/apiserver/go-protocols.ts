import { join } from 'node:path';
import { runProgram } from '@naru/testkit';
import { ensureClientGo } from '../../scripts/programs.ts';
import { compareSides, none } from '../compare.ts';
import type { Row } from '../row.ts';
import { TOKEN, type ApiSystem } from './api-system.ts';
import type { Effort, Systems } from './loads.ts';
import { configMap, NAMESPACE } from './objects.ts';

const BUILD_TIMEOUT_MS = 600_000;
const ROUND_SECONDS = 1.25;
const PATH = `/api/v1/namespaces/${NAMESPACE}/configmaps`;
const protocols = { 'HTTP/2': 2, 'HTTP/1.1': 1 };

interface GoLoad {
  readonly work: string;
  readonly path: string;
  readonly workers: number;
  readonly body?: object;
}

const stored = configMap('protocols') as { readonly metadata: object };
const generated = { ...stored, metadata: { ...stored.metadata, name: undefined, generateName: 'protocols-' } };
const loads: readonly GoLoad[] = [
  { work: 'get ConfigMap, 32 at a time', path: `${PATH}/protocols`, workers: 32 },
  { work: 'get ConfigMap, one at a time', path: `${PATH}/protocols`, workers: 1 },
  { work: 'create ConfigMap, 32 at a time', path: PATH, workers: 32, body: generated },
];

async function buildLoadProgram(directory: string): Promise<string> {
  const toolchain = await ensureClientGo();
  if (toolchain === undefined) throw new Error('Go cannot be fetched; that needs micromamba and apt');
  const program = join(directory, 'go-load');
  await runProgram(toolchain.go, ['build', '-o', program, join(import.meta.dirname, 'go-load.go')], {
    env: toolchain.env,
    timeoutMs: BUILD_TIMEOUT_MS,
  });
  return program;
}

/** Runs one load over each protocol. */
async function runRound(program: string, system: ApiSystem, load: GoLoad): Promise<Record<string, number>> {
  const figures: Record<string, number> = {};
  for (const [protocol, version] of Object.entries(protocols)) {
    const cpuBefore = await system.cpuSeconds();
    const { stdout } = await runProgram(program, [
      `-url=${system.url}${load.path}`,
      `-token=${TOKEN}`,
      `-body=${load.body === undefined ? '' : JSON.stringify(load.body)}`,
      `-http=${version}`,
      `-workers=${load.workers}`,
      `-duration=${ROUND_SECONDS}s`,
    ]);
    const { requests, seconds } = JSON.parse(stdout) as { readonly requests: number; readonly seconds: number };
    figures[`${protocol} rate`] = requests / seconds;
    figures[`${protocol} cpu`] = (((await system.cpuSeconds()) - cpuBefore) * 1e6) / requests;
  }
  return figures;
}

/** A Go client's rate of plain requests, and the server's CPU time for each, over HTTP/2 and HTTP/1.1. */
export async function measureProtocols(systems: Systems, effort: Effort): Promise<readonly Row[]> {
  const program = await buildLoadProgram(systems.ours.dir);
  for (const system of Object.values(systems)) await system.call('POST', PATH, stored);
  const rows: Row[] = [];
  for (const load of loads) {
    const round = async (side: keyof Systems): ReturnType<typeof runRound> =>
      await runRound(program, systems[side], load);
    // The first round only warms up the servers.
    await compareSides(1, round);
    const figures = await compareSides(effort.rounds, round);
    for (const protocol of Object.keys(protocols))
      rows.push(
        { work: `Go client, ${load.work}, ${protocol}`, unit: '/s', ...(figures[`${protocol} rate`] ?? none) },
        { work: '  API server CPU', unit: 'µs/op', ...(figures[`${protocol} cpu`] ?? none) },
      );
  }
  return rows;
}
