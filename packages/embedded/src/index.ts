export { timelessProfile, type Identity, type IssuedCertificate } from './cluster-credentials.ts';
export { admin } from './cluster-components.ts';
export { runsController, shapeOf } from './cluster-shape.ts';
export { start, type EmbeddedCluster, type EmbeddedOptions } from './embedded-cluster.ts';
export type { EmbeddedSnapshot } from './snapshot/snapshots.ts';
export type { StoreWrite } from './store-feed.ts';
export {
  acceptWatchSocket,
  decodeBody,
  isWebSocketWatch,
  readRequest,
  takeWebSocketToken,
  watchFormatOf,
  type RequestTarget,
  type WatchFormat,
} from './wire-format.ts';
