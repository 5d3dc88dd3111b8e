// Runs in a network namespace of its own: a kube-proxy with as many Services as the argument says. Prints its figures as JSON.
import { endpointSlices, services, type EndpointSlice } from '@naru/api';
import { RestClient } from '@naru/client';
import { eventually, FakeApiServer, runProgram } from '@naru/testkit';
import { newService, newSlice } from '../../packages/kube-proxy/test/fixtures.ts';
import { componentCommand } from '../../packages/naru/src/host/processes/component-command.ts';
import { residentMiBOf } from '../process-figures.ts';
import { endProgram, startProgram } from '../program.ts';

export interface ProxyFigures {
  readonly firstSeconds: number;
  readonly changeMs: number;
  readonly residentMiB: number;
}

const SERVICES = Number(process.argv[2]);
const ENDPOINTS = 5;
const CHANGES = 20;
const HEALTH_ADDRESS = '127.0.0.1:10256';

const addressOf = (block: number, i: number): string => `10.${block}.${i >> 8}.${i & 0xff}`;

/** Each generation has one endpoint replaced. */
function sliceOf(i: number, generation: number): EndpointSlice {
  const endpoints = Array.from({ length: ENDPOINTS }, (_, n) => ({ address: addressOf(200 + generation + n, i) }));
  return newSlice(endpoints, { service: `web-${i}` });
}

/** Waits for a round of changes after so many. @returns their number and their time, as kube-proxy has counted them */
async function roundsAfter(before: number): Promise<{ readonly count: number; readonly seconds: number }> {
  return await eventually(async () => {
    const metrics = await (await fetch(`http://${HEALTH_ADDRESS}/metrics`)).text();
    const read = (part: string): number =>
      Number(new RegExp(`rules_duration_seconds_${part} (\\S+)`, 'u').exec(metrics)?.[1]);
    return read('count') > before && { count: read('count'), seconds: read('sum') };
  });
}

await runProgram('ip', ['link', 'set', 'lo', 'up']);
await using api = new FakeApiServer();
await using client = new RestClient({ server: await api.start() });
for (let i = 1; i <= SERVICES; i++) {
  await client.create(services, newService({ clusterIP: addressOf(96, i) }, `web-${i}`));
  await client.create(endpointSlices, sliceOf(i, 0));
}
const proxy = startProgram([
  ...(await componentCommand(console.error))('kube-proxy'),
  `--master=${api.url}`,
  '--proxy-mode=nftables',
  '--node-ip=127.0.0.1',
  '--cluster-cidr=10.200.0.0/13',
  `--healthz-bind-address=${HEALTH_ADDRESS}`,
]);
const first = await roundsAfter(0);
let last = first;
for (let i = 1; i <= CHANGES; i++) {
  const { metadata } = await client.get(endpointSlices, `web-${i}-1`, { namespace: 'default' });
  await client.update(endpointSlices, { ...sliceOf(i, 1), metadata });
  last = await roundsAfter(last.count);
}
const figures: ProxyFigures = {
  firstSeconds: first.seconds,
  changeMs: ((last.seconds - first.seconds) / CHANGES) * 1000,
  residentMiB: await residentMiBOf(proxy.child.pid),
};
await endProgram(proxy, 'SIGKILL');
const { stdout: rules } = await runProgram('nft', ['list', 'table', 'ip', 'kube-proxy']);
if (rules.match(/dnat to/gu)?.length !== SERVICES * ENDPOINTS)
  throw new Error('endpoints are missing from the nftables rules');
if (!rules.includes(`${addressOf(200 + ENDPOINTS, CHANGES)}:`))
  throw new Error('the last change is missing from the nftables rules');
process.stdout.write(JSON.stringify(figures));
