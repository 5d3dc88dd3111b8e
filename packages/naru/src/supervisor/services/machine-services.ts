/** What a supervisor runs beside the processes. A control plane and a worker each implement this. */
import type { Probe } from '../../health/readiness.ts';
import type { Prepare } from '../../host/processes/component-command.ts';
import type { MachineAgreement } from '../../membership/control-plane/machine-agreement.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import type { StoreKeeper, StoreKeeperOptions } from '../../store/store-keeper.ts';
import type { Supervisor, ClusterStatus } from '../supervisor.ts';
import type { MonitoredMachine } from './monitoring/monitored-machine.ts';

/** How a start behaves when it takes too long. */
export interface Patience {
  /** Printed on timeout if too many store members are failing for a quorum. */
  readonly noQuorumAdvice?: string;
  /** Asked at each timeout. If it returns true, the processes keep running. */
  readonly keepsWaiting?: (() => Promise<boolean>) | undefined;
}

export interface SupervisedStore {
  readonly hasRemoteMembers: boolean;
  readonly prepare: (spec: ProcessSpec) => Prepare | undefined;
  readonly keeper: (
    ports: Pick<StoreKeeperOptions, 'print' | 'restart'> & Pick<Supervisor['processes'], 'remove'>,
  ) => StoreKeeper;
}

/** The services that run in the supervisor's own process once the cluster is ready. */
export interface ReadyServices extends AsyncDisposable {
  readonly dashboardUrl: string;
}

export interface MachineServices extends Patience, AsyncDisposable {
  readonly probe: Probe;
  readonly monitored: MonitoredMachine;
  /** Set if the cluster uses the built-in store. */
  readonly store?: SupervisedStore | undefined;
  /** Set if the control plane may have other machines. */
  readonly agreement?: MachineAgreement | undefined;
  /** Called once all processes are ready. The result is disposed before they are stopped. */
  readonly onReady: (status: ClusterStatus, supervisor: Supervisor) => Promise<ReadyServices | undefined>;
}
