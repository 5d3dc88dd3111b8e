import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { runIsolated, whyNoIsolation } from './naru-up/isolation.ts';
import type { RoundReport, ScenarioOptions } from './naru-up/scenario.ts';

// A short run of `npm run robustness -- cluster`: a whole `naru up` with five members under common operational faults.

const noIsolation = whyNoIsolation();
await t.test(
  'a cluster keeps its guarantees under process, disk and node faults',
  { skip: noIsolation ?? false },
  async (t) => {
    const dir = join(import.meta.dirname, '..', '..', '.cache', 'robustness', 'test');
    const faults = [
      'restartMember',
      'restartApiserver',
      'killMinority',
      'killControllerManager',
      'fullDisk',
      'hangApiserver',
      'loseNode',
    ];
    const options: ScenarioOptions = { seed: 1, members: 5, nodes: 3, faults, roundSeconds: 0, logs: dir };
    const reports: RoundReport[] = [];
    const code = await runIsolated('rounds.ts', [JSON.stringify(options)], (line) => {
      reports.push(JSON.parse(line) as RoundReport);
    });
    t.equal(code, 0);
    const [report] = reports;
    t.same(report?.problems, []);
    t.same(report?.faults, faults);
    t.ok((report?.answers ?? 0) > 500, `${report?.answers} writes were acknowledged`);
    t.ok((report?.events ?? 0) > 2000, `${report?.events} events were delivered`);
    t.comment(JSON.stringify(report));
  },
);
