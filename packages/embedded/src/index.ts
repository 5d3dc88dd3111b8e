export type { CertificateSubject, Identity, IssuedCertificate } from './cluster-credentials.ts';
export { runsController, shapeOf } from './cluster-shape.ts';
export { start, type EmbeddedCluster, type EmbeddedOptions } from './embedded-cluster.ts';
export type { ClockReading, SettleOptions, TimeParticipant } from './time/cluster-time.ts';
export type { EmbeddedSnapshot } from './snapshot/snapshots.ts';
