/** What the worker's calls share. `naru explore` imports it too, so none of it may load the cluster. */
export {
  embeddedOf,
  processesOf,
  type Backend,
  type CallContext,
  type PendingWait,
  type ProcessControl,
  type ScenarioHooks,
  type WorkerOptions,
} from './worker/backend.ts';
export { describeEvents } from './worker/describe-events.ts';
export { Discovery } from './worker/discovery.ts';
export { kubeconfigFor, userOf, webhookCertificate } from './worker/identities.ts';
export {
  decodeDocuments,
  isBlank,
  MANIFEST_FILE,
  objectsOf,
  readManifests,
  type Manifest,
  type ManifestSource,
} from './worker/manifests.ts';
export { timeoutMsOf, timeoutRule } from './worker/timeout-option.ts';
