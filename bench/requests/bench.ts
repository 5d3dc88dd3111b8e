import { withoutUpstream } from '../../test/interop/upstream-programs.ts';
import { ApiSystem } from '../apiserver/api-system.ts';
import { serverNames } from '../apiserver/compare-servers.ts';
import type { Bench } from '../bench.ts';
import { print } from '../machine.ts';
import { measureCharts } from './charts.ts';
import { Costs } from './cost.ts';
import { measureEveryday } from './everyday.ts';
import { measureLargeValues } from './large-values.ts';
import { measureFirstList, measureProtobuf } from './protobuf.ts';
import { measureTenants } from './tenants.ts';
import { measureWebhooks } from './webhooks.ts';

/** They share the servers, so those that leave much data or a webhook behind come last. */
const measurements: Readonly<Record<string, (costs: Costs) => Promise<void>>> = {
  everyday: measureEveryday,
  protobuf: measureProtobuf,
  charts: measureCharts,
  'large-values': measureLargeValues,
  'first-list': measureFirstList,
  tenants: measureTenants,
  webhooks: measureWebhooks,
};
const names = Object.keys(measurements);

export const requestsBench: Bench = {
  names,
  usage: `usage: npm run bench -- requests [--quick] [--only NAME[,NAME…]] [--commit COMMIT]

Compares what the requests of controllers, Helm and kubectl cost naru's API server and kube-apiserver 1.34.
NAME: ${names.join(', ')}
--commit: measures that commit of naru instead of this checkout.
--quick: one round instead of three; the figures vary more.
`,
  takesCommit: true,
  sides: serverNames,
  async measure({ quick, only, commit }, rows) {
    if (withoutUpstream !== false) throw new Error(withoutUpstream);
    await using ours = await ApiSystem.start('ours', commit);
    await using theirs = await ApiSystem.start('theirs');
    const costs = new Costs({ ours, theirs }, quick ? 1 : 3, rows);
    for (const [name, measure] of Object.entries(measurements)) {
      if (!only.includes(name)) continue;
      print(`measuring ${name}`);
      await measure(costs);
    }
  },
};
