export * from './bounded-map.ts';
export * from './condition.ts';
export * from './conversion.ts';
export * from './cron-schedule.ts';
export * from './decode.ts';
export * from './deployment.ts';
export * from './discovery.ts';
export * from './docker-config.ts';
export * from './duplicate-fields.ts';
export * from './equality.ts';
export * from './extended-resources.ts';
export * from './field-error.ts';
export * from './field-selector.ts';
export * from './field-validation.ts';
export * from './fnv.ts';
export * from './attempt.ts';
export * from './get-or-insert.ts';
export {
  DEFAULT_REGISTRY,
  fullImageName,
  imageReferenceProblem,
  locateImage,
  parseImage,
  repositoryOf,
} from './image-reference.ts';
export * from './int-or-string.ts';
export * from './int64.ts';
export * from './ip.ts';
export * from './object-addresses.ts';
export * from './json-path.ts';
export {
  cloneJson,
  formatGoValue,
  goTypeName,
  isJsonObject,
  jsonTypeOf,
  withGoEscapes,
  type JsonObject,
} from './json.ts';
export * from './label-index.ts';
export * from './label-selector.ts';
export * from './share-json.ts';
export * from './naru/addons.ts';
export * from './naru/load-balancer-nodes.ts';
export * from './naru/load-balancer-pool.ts';
export { applyConfiguration, newTypedPatchError } from './managed-fields/apply.ts';
export { formatGoDuration, parseGoDurationMs } from './go-duration.ts';
export { isFieldOwned } from './managed-fields/scale.ts';
export { mergeConfiguration } from './managed-fields/merge-configuration.ts';
export type { Versioned } from './managed-fields/changes.ts';
export type { Application, FieldOwnership, KindModel } from './managed-fields/entries.ts';
export * from './managed-fields/managed-fields.ts';
export * from './declared-features.ts';
export * from './node-selector.ts';
export type * from './object.ts';
export * from './object-meta.ts';
export * from './openapi/openapi.ts';
export * from './patch/json-patch.ts';
export * from './patch/merge-patch.ts';
export * from './patch/patch-types.ts';
export * from './patch/strategic-merge-patch.ts';
export * from './pod-containers.ts';
export * from './naru/node-abilities.ts';
export type * from './naru/local-volume-report.ts';
export * from './naru/node-group.ts';
export { setPodLevelDefaults, setPodSpecDefaults, setVolumeSourceDefaults } from './pod-defaults.ts';
export * from './pod-phase.ts';
export * from './pod-qos.ts';
export * from './persistent-volume.ts';
export * from './pod-references.ts';
export * from './pod-resources.ts';
export * from './pod-summary.ts';
export * from './restart-policy.ts';
export * from './push-all.ts';
export * from './quantity.ts';
export * from './query-parameters.ts';
export * from './quota/quota-evaluator.ts';
export * from './quota/quota-scopes.ts';
export * from './resource.ts';
export * from './resources.ts';
export type * from './schema.ts';
export * from './schemas.ts';
export * from './service.ts';
export * from './status.ts';
export * from './structural/decode-custom.ts';
export * from './structural/default-values.ts';
export * from './structural/embedded-resources.ts';
export * from './structural/field-path.ts';
export * from './structural/formats.ts';
export * from './structural/list-correlation.ts';
export * from './structural/list-uniqueness.ts';
export { compilePattern } from './structural/pattern.ts';
export * from './structural/prune.ts';
export * from './structural/structural-schema.ts';
export * from './structural/validate-value.ts';
export * from './taint.ts';
export * from './time.ts';
export * from './validation.ts';
export * from './well-known-names.ts';
export { normalizeZeroValues } from './zero-values.ts';
