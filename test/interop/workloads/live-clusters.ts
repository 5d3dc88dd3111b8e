/** naru's API server with one side's controller manager and scheduler, and no kubelet. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock } from '@naru/component';
import type { Side } from '../controllers/control-plane.ts';
import { UpstreamParts } from '../upstream-parts.ts';
import { Canary } from './canary.ts';
import { compare, type Outcome } from './comparison.ts';
import type { Script } from './script.ts';
import { WatchedCluster } from './watched-cluster.ts';

const controllers =
  `deployment replicaset statefulset daemonset job disruption endpointslice garbage-collector pod-garbage-collector
  node-lifecycle taint-eviction persistentvolume-binder persistentvolumeclaim-protection`
    .split(/\s+/u)
    .map((name) => `${name}-controller`);

/** Scripts start one at a time, each after the control planes have kept up for this long. So a slower machine runs fewer at once. */
const START_INTERVAL_MS = 1000;

const managerFlags = [
  `--controllers=${controllers.join()}`,
  '--node-monitor-period=1s',
  '--node-monitor-grace-period=40s',
  '--node-eviction-rate=100',
];
/** The gates are on by default in 1.37. */
const upstreamFlags = (gates: readonly string[]): readonly string[] => [
  '--kube-api-qps=2000',
  '--kube-api-burst=2000',
  `--feature-gates=${['DeploymentReplicaSetTerminatingReplicas', ...gates].map((each) => `${each}=true`).join()}`,
];

const schedulerConfiguration = (kubeconfig: string) => ({
  apiVersion: 'kubescheduler.config.k8s.io/v1',
  kind: 'KubeSchedulerConfiguration',
  clientConnection: { kubeconfig, qps: 2000, burst: 2000 },
  leaderElection: { leaderElect: false },
  podMaxBackoffSeconds: 1,
  // A template's preferences outweigh the scores that depend on the order in which pods arrive.
  profiles: [{ plugins: { score: { enabled: [{ name: 'NodeAffinity', weight: 100 }] } } }],
});

async function startLiveCluster(
  stack: AsyncDisposableStack,
  side: Side,
  gates: readonly string[] = [],
): Promise<WatchedCluster> {
  const parts = stack.use(await UpstreamParts.prepare());
  await parts.startApiserver('ours');
  const health = side === 'ours' ? '--healthz-bind-address=' : '--secure-port=0';
  const access = [`--kubeconfig=${parts.kubeconfig}`, '--leader-elect=false', health];
  parts.start('kube-controller-manager', side, [
    ...access,
    ...managerFlags,
    ...(side === 'ours' ? [] : upstreamFlags(gates)),
  ]);
  await writeFile(join(parts.dir, 'scheduler.json'), JSON.stringify(schedulerConfiguration(parts.kubeconfig)));
  parts.start('kube-scheduler', side, ['--config=scheduler.json', health]);
  const api = { server: `https://127.0.0.1:${parts.port}`, bearerToken: 'secret', insecureSkipTlsVerify: true };
  const canary = stack.use(await Canary.start(api));
  const time = {
    now: () => systemClock.now(),
    pass: async (ms: number) => await systemClock.sleep(ms),
    behindMs: () => canary.behindMs,
  };
  return stack.use(await WatchedCluster.connect(api, time));
}

/** Starts the clusters until `stack` is disposed. @returns a function that compares them by a script; many may run at once */
export async function startComparison(stack: AsyncDisposableStack): Promise<(script: Script) => Promise<Outcome>> {
  const ours = await startLiveCluster(stack, 'ours');
  const upstream = await startLiveCluster(stack, 'upstream');
  // In 1.34 this gate is alpha, and stalls a Parallel StatefulSet with a broken replica. So only the scripts that need it get it.
  const gated = await startLiveCluster(stack, 'upstream', ['MaxUnavailableStatefulSet']);
  const behindMs = (): number => [ours, upstream, gated].reduce((sum, { time }) => sum + (time.behindMs?.() ?? 0), 0);
  const untilResponsive = async (): Promise<void> => {
    for (let before = -1; before !== behindMs();) {
      before = behindMs();
      await systemClock.sleep(START_INTERVAL_MS);
    }
  };
  let admitted = Promise.resolve();
  return async (script) => {
    await (admitted = admitted.then(untilResponsive));
    const needsGate =
      script.kind === 'StatefulSet' && JSON.stringify([script.spec, script.steps]).includes('maxUnavailable');
    return await compare(script, ours, needsGate ? gated : upstream);
  };
}
