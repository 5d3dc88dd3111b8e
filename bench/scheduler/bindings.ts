import { pods as podResource } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import { componentCommand } from '../../packages/naru/src/host/processes/component-command.ts';
import { upstreamProgram } from '../../test/interop/upstream-programs.ts';
import type { ApiSystem } from '../apiserver/api-system.ts';
import { unlimitedClientFlags, writeKubeconfig } from '../apiserver/component-access.ts';
import { NAMESPACE } from '../apiserver/objects.ts';
import type { Side } from '../compare.ts';
import { cpuSecondsOf } from '../process-figures.ts';
import { endProgram, startProgram } from '../program.ts';

const DEADLINE_MS = 300_000;
/** The share of the pods that is bound before the clock starts: the caches are filled then, and the code is compiled. */
const WARM_UP_SHARE = 0.2;

interface Costs {
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly apiserverCpuSeconds: number;
}

async function schedulerCommand(side: Side, kubeconfig: string): Promise<readonly [string, ...string[]]> {
  const flags = [`--kubeconfig=${kubeconfig}`, '--leader-elect=false'];
  if (side === 'ours')
    return [...(await componentCommand(console.error))('scheduler'), ...flags, '--healthz-bind-address='];
  return [
    upstreamProgram('kube-scheduler'),
    ...flags,
    '--secure-port=0',
    // Its default, protobuf, costs our API server more, which both share the cores with.
    '--kube-api-content-type=application/json',
    ...unlimitedClientFlags,
  ];
}

/** Starts a scheduler on `count` pods that wait for one, and ends it when all have a node. @returns its pace, and what a pod costs */
export async function bindAll(system: ApiSystem, side: Side, count: number): Promise<Readonly<Record<string, number>>> {
  const kubeconfig = await writeKubeconfig(system);
  await using client = new RestClient(await loadKubeconfig(kubeconfig));
  const { resourceVersion = '' } = (await client.list(podResource, { namespace: NAMESPACE, limit: 1 })).metadata;
  const scheduler = startProgram(await schedulerCommand(side, kubeconfig));
  const ended = new AbortController();
  scheduler.child.once('exit', () => ended.abort(new Error(`the scheduler (${side}) exited: ${scheduler.output()}`)));
  const signal = AbortSignal.any([ended.signal, AbortSignal.timeout(DEADLINE_MS)]);
  const readCosts = async (): Promise<Costs> => ({
    seconds: performance.now() / 1000,
    cpuSeconds: await cpuSecondsOf(scheduler.child.pid),
    apiserverCpuSeconds: await system.cpuSeconds(),
  });
  const warmUp = Math.ceil(count * WARM_UP_SHARE);
  try {
    let bound = 0;
    let from = await readCosts();
    // A pod comes into this watch when it has a node.
    const options = { namespace: NAMESPACE, fieldSelector: 'spec.nodeName!=', resourceVersion, signal };
    for await (const { type } of client.watch(podResource, options)) {
      if (type !== 'ADDED') continue;
      bound++;
      if (bound === warmUp) from = await readCosts();
      if (bound === count) break;
    }
    if (bound < count) throw new Error(`the watch closed after ${bound} of ${count} pods were scheduled`);
    const to = await readCosts();
    const pods = count - warmUp;
    return {
      perSecond: pods / (to.seconds - from.seconds),
      cpuMicros: ((to.cpuSeconds - from.cpuSeconds) * 1e6) / pods,
      apiserverCpuMicros: ((to.apiserverCpuSeconds - from.apiserverCpuSeconds) * 1e6) / pods,
    };
  } finally {
    await endProgram(scheduler, 'SIGTERM');
  }
}
