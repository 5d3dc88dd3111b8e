import type { Bench } from './bench.ts';
import { combined } from './combined.ts';
import { commandsBench } from './commands/bench.ts';
import { controlPlaneBench } from './control-plane/bench.ts';
import { nginxHttp2Bench } from './ingress/bench.ts';
import { kvBench } from './kv/bench.ts';
import { requestsBench } from './requests/bench.ts';
import { worstFirst } from './row.ts';
import { streamsBench } from './streams/bench.ts';

const { names, measure } = combined([
  { of: 'requests', bench: requestsBench },
  { of: 'streams', bench: streamsBench },
  { of: 'control-plane', bench: controlPlaneBench, names: ['namespace'] },
  { of: 'commands', bench: commandsBench },
  { of: 'kv', bench: kvBench, names: ['slow-snapshot', 'restart'] },
  { of: 'ingress', bench: nginxHttp2Bench },
]);

export const costsBench: Bench = {
  names,
  usage: `usage: npm run bench -- costs [--quick] [--only NAME[,NAME…]]

Times features through the interfaces that users call, beside the real programs. The rows furthest from their targets come first.
NAME: ${names.join(', ')}
--quick: fewer and shorter rounds; the figures vary more.
`,
  sides: { ours: 'naru', theirs: 'upstream' },
  measure,
  order: worstFirst,
};
