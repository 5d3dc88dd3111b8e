// The process that runs the components of `naru up --compact`. Its supervisor starts and stops them over IPC.
import { program as apiserver } from '@naru/apiserver/program';
import { program as clusterDns } from '@naru/cluster-dns/program';
import { runMain, UsageError } from '@naru/component';
import { program as controllerManager } from '@naru/controller-manager/program';
import { program as ingress } from '@naru/ingress/program';
import { program as kubeProxy } from '@naru/kube-proxy/program';
import { program as kubelet } from '@naru/kubelet/program';
import { program as kvRaft } from '@naru/kv-raft/program';
import { program as metricsServer } from '@naru/metrics-server/program';
import { program as scheduler } from '@naru/scheduler/program';
import { ComponentHost, type Programs } from './component-host.ts';
import type { ExitMessage, StartMessage, StopMessage } from './messages.ts';

const programs: Programs = {
  apiserver,
  'cluster-dns': clusterDns,
  'controller-manager': controllerManager,
  ingress,
  'kube-proxy': kubeProxy,
  kubelet,
  'kv-raft': kvRaft,
  'metrics-server': metricsServer,
  scheduler,
};

/** Ignores errors, because the components outlive their supervisor. */
function report(message: ExitMessage): void {
  process.send?.(message, () => undefined);
}

void runMain({
  name: 'compact',
  description: 'Runs the components of a compact cluster.',
  flags: {},
  async start(_values, environment) {
    if (process.send === undefined) throw new UsageError('only `naru up --compact` can start this program');
    const host = new ComponentHost(programs, environment, report);
    process.on('message', (message: StartMessage | StopMessage) => {
      if (message.type === 'start') host.start(message);
      else host.stop(message);
    });
    return await Promise.resolve(host);
  },
});
