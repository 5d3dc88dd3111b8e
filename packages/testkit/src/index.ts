export { eventually } from './eventually.ts';
export { FastForwardClock } from './fast-forward-clock.ts';
export * from './fake-api-server.ts';
export { InProcessNetwork } from '@naru/embedded/in-process-network';
export { settle } from './settle.ts';
export { VirtualClock } from './virtual-clock.ts';
export { testEnvironment } from './test-environment.ts';
export { RealEtcdCluster } from './real-etcd.ts';
export { StoreCluster, type StoreClusterOptions, type StoreMember } from './store-cluster.ts';
export * from './test-store.ts';
export { StoreRecorder } from './store-recorder.ts';
export { freePort, freePorts, reservePortBase } from './ports.ts';
export { componentMain } from './component-main.ts';
export { startControlPlaneProcesses } from './control-plane-processes.ts';
export * from './process-cluster.ts';
export * from './growth.ts';
export * from './grown-fields.ts';
export { Mutator } from './mutator.ts';
export { oddObjects } from './odd-objects.ts';
export {
  newSigningRequest,
  selfSignedCertificate,
  signingRequestFor,
  TestAuthority,
  type CertifiedKey,
  type SubjectFields,
} from './test-authority.ts';
export * from './openssl-pki.ts';
export { SeededRandom } from './seeded-random.ts';
export { SimulatedDisk } from './simulated-disk.ts';
export { SimulatedNetwork } from './simulated-network.ts';
export { checkLinearizability, type CheckResult } from './linearizability/checker.ts';
export * from './linearizability/kv-history.ts';
export { KvModel } from './linearizability/kv-model.ts';
export { partitionByKey } from './linearizability/kv-partitions.ts';
export type { Model, Operation } from './linearizability/operation.ts';
export { mergeRevisionLog, RevisionLog } from './linearizability/revision-log.ts';
export { checkRevisionOrder, describeOperation } from './linearizability/revision-order.ts';
export {
  checkWatchGuarantees,
  type WatchEventRecord,
  type WatchRecord,
  type WatchRequestRecord,
  type WatchResponseRecord,
} from './linearizability/watch-guarantees.ts';
export { unprivileged } from './unprivileged.ts';
export { RawHttp2Client, type RawHttp2Response } from './raw-http2-client.ts';
