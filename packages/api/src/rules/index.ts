/** `@naru/api/rules`: validation of metadata and pods, and the field rules that other kinds share with them. */
export * from './claim-spec.ts';
export * from './field-rules.ts';
export * from './file-paths.ts';
export * from './in-tree-volumes.ts';
export * from './ip-rules.ts';
export * from './label-keys.ts';
export * from './label-selectors.ts';
export * from './metadata.ts';
export * from './pod-annotations.ts';
export * from './pod-spec.ts';
export * from './resource-requirements.ts';
export * from './scheduling.ts';
export * from './signers.ts';
export * from './sysctls.ts';
export * from './volumes.ts';
