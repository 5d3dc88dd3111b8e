// The script that `runIsolated` starts. It runs one cluster, and prints each round's report as a line of JSON.
import { runScenario, type ScenarioOptions } from './scenario.ts';

const log = (line: string): void => void process.stderr.write(`${line}\n`);
const options = JSON.parse(process.argv[2] ?? '') as ScenarioOptions;
await runScenario(options, (report) => process.stdout.write(`${JSON.stringify(report)}\n`), log);
