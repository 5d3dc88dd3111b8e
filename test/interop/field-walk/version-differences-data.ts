/** Feature gates that are off by default in Kubernetes 1.34, and on in 1.36. */
const gates = [
  'ContainerRestartRules',
  'DeploymentReplicaSetTerminatingReplicas',
  'DRAConsumableCapacity',
  'DRADeviceBindingConditions',
  'DRADeviceTaints',
  'DRAExtendedResource',
  'DRAPartitionableDevices',
  'EnvFiles',
  'HostnameOverride',
  'HPAConfigurableTolerance',
  'ImageVolume',
  'MutableCSINodeAllocatableCount',
  'NominatedNodeNameForExpectation',
  'RelaxedServiceNameValidation',
  'ResourceHealthStatus',
  'StrictIPCIDRValidation',
];

/** Makes kube-apiserver 1.34 behave as much like 1.36 as it can. */
export const upstreamFlags = [`--feature-gates=${gates.map((gate) => `${gate}=true`).join(',')}`];

/** Findings of the field walk that are due to changes between Kubernetes 1.34 and 1.36. */
export const versionDifferences: readonly { readonly reason: string; readonly finding: RegExp }[] = [];
