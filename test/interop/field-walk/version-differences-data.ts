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

interface ListedFinding {
  readonly reason: string;
  readonly finding: RegExp;
}

/** Findings of the field walk that are due to changes since Kubernetes 1.34. */
export const versionDifferences: readonly ListedFinding[] = [
  {
    reason: 'Since 1.35, shared counters are in another slice than the devices that consume them.',
    finding: /^ResourceSlice\b.*: .*(must reference a counterSet defined|only one of `sharedCounters` or `devices`)/u,
  },
  {
    reason: "Since 1.37, the range of a capacity's request policy must not be negative.",
    finding: /^ResourceSlice\b.*\.validRange\.(min|step) = "-1" => only naru refuses/u,
  },
  {
    reason: "Since 1.38, a device's node selector has only one term.",
    finding:
      /^ResourceSlice\b.* spec\.devices\[0\]\.nodeSelector\.nodeSelectorTerms = \[\{.*\},\{.* => only naru refuses/u,
  },
];

/** Findings that are not due to the versions. docs/reference/compatibility.md lists them. */
export const deviations: readonly ListedFinding[] = [
  {
    reason: 'naru implements maxUnavailable of StatefulSets, whose feature gate is off by default.',
    finding: /^StatefulSet\b.*: \w+ spec\.updateStrategy\.rollingUpdate\.maxUnavailable = .* => stored/u,
  },
  {
    reason:
      'Upstream refuses an empty list or map in these fields in JSON, though not in protobuf. naru treats it as unset, so that manifests that earlier releases accepted keep working.',
    finding:
      /\.(metadata\.finalizers|overhead|resources\.claims|supplementalGroups|ephemeralContainers\[0\]\.[\w.]+) = (\[\]|\{\}) => only upstream refuses/u,
  },
];
