// `npm run robustness -- cluster [--seed N] [--minutes M]`: a whole `naru up` of hollow nodes under seeded random faults.
import { join } from 'node:path';
import { parseFlags } from '@naru/component';
import { faultNames } from './faults.ts';
import { runIsolated, whyNoIsolation } from './isolation.ts';
import type { RoundReport, ScenarioOptions } from './scenario.ts';

/** @returns the exit status */
export async function main(argv: readonly string[]): Promise<number> {
  const flags = parseFlags(
    {
      seed: { type: 'integer', min: 0, description: 'Decides about load and faults. Default: a fresh one.' },
      minutes: { type: 'integer', default: 5, min: 1, description: 'How long to go on.' },
      members: {
        type: 'integer',
        min: 3,
        max: 9,
        description: 'Members of the store. Default: 3, of every fourth seed 5.',
      },
      nodes: { type: 'integer', default: 3, min: 2, description: 'Hollow nodes.' },
      faults: { type: 'list', description: 'Names of faults. Default: all that are possible here.' },
      'round-seconds': { type: 'integer', default: 45, min: 1, description: 'How long faults go on in one round.' },
    },
    argv,
  );
  const log = (line: string): void => void process.stderr.write(`${line}\n`);
  const noIsolation = whyNoIsolation();
  if (noIsolation !== undefined) log(`without cut networks and full disks: ${noIsolation}`);
  const seed = flags.seed ?? Math.floor(Math.random() * 2 ** 32);
  log(`seed ${seed}`);
  const options: ScenarioOptions = {
    seed,
    members: flags.members ?? (seed % 4 === 3 ? 5 : 3),
    nodes: flags.nodes,
    faults: flags.faults ?? faultNames({ isolated: noIsolation === undefined }),
    minutes: flags.minutes,
    roundSeconds: flags['round-seconds'],
    logs: join(import.meta.dirname, '..', '..', '..', '.cache', 'robustness', `${seed}`),
  };
  let problems = 0;
  const code = await runIsolated('rounds.ts', [JSON.stringify(options)], (line) => {
    process.stdout.write(`${line}\n`);
    const report = JSON.parse(line) as RoundReport;
    problems += report.problems.length;
    for (const problem of report.problems) log(problem);
  });
  return problems > 0 ? 1 : code;
}
