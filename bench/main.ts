// `npm run bench`: measures on this machine. Not a test: figures differ from machine to machine, so the machine is printed
// with them. bench/README.md describes each measurement.
import { apiserverBench } from './apiserver/bench.ts';
import { benchBackup } from './backup/bench.ts';
import { commandOf } from './bench.ts';
import { clusterBench } from './cluster/bench.ts';
import { commandsBench } from './commands/bench.ts';
import { benchContainers } from './containers/bench.ts';
import { controlPlaneBench } from './control-plane/bench.ts';
import { costsBench } from './costs.ts';
import { dnsBench } from './dns/bench.ts';
import { benchIngress } from './ingress/bench.ts';
import { kvBench } from './kv/bench.ts';
import { describeMachine, print } from './machine.ts';
import { proxyBench } from './proxy/bench.ts';
import { regressionBench } from './regression/bench.ts';
import { requestsBench } from './requests/bench.ts';
import { benchScale } from './scale/bench.ts';
import { schedulerBench } from './scheduler/bench.ts';
import { scrapeBench } from './scrape/bench.ts';
import { streamsBench } from './streams/bench.ts';
import { summaryBench } from './summary.ts';
import { testingBench } from './testing/bench.ts';

const benches: Readonly<Record<string, (args: readonly string[]) => Promise<void>>> = {
  apiserver: commandOf(apiserverBench),
  backup: benchBackup,
  cluster: commandOf(clusterBench),
  commands: commandOf(commandsBench),
  containers: benchContainers,
  'control-plane': commandOf(controlPlaneBench),
  costs: commandOf(costsBench),
  dns: commandOf(dnsBench),
  ingress: benchIngress,
  kv: commandOf(kvBench),
  proxy: commandOf(proxyBench),
  regression: commandOf(regressionBench),
  requests: commandOf(requestsBench),
  scale: benchScale,
  scheduler: commandOf(schedulerBench),
  scrape: commandOf(scrapeBench),
  streams: commandOf(streamsBench),
  summary: commandOf(summaryBench),
  testing: commandOf(testingBench),
};

async function defaultBenches(): Promise<void> {
  for (const bench of [testingBench, clusterBench]) await commandOf(bench)([]);
}

// Exit handlers end what was started; a signal alone would not run them.
process.once('SIGINT', () => process.exit(130));
process.once('SIGTERM', () => process.exit(143));
// Each child process has an exit handler, and two control planes have more than Node's default limit.
process.setMaxListeners(0);

const [name, ...args] = process.argv.slice(2);
const bench = name === undefined ? defaultBenches : benches[name];
if (bench === undefined) {
  process.stderr.write(`usage: npm run bench -- [${Object.keys(benches).join('|')}] [--help]\n`);
  process.exitCode = 2;
} else {
  print(describeMachine());
  await bench(args);
}
