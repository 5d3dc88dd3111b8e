/** Names that upstream defines and that several components share. A name with one user stays with that user. */

export const wellKnownLabels = {
  hostname: 'kubernetes.io/hostname',
  os: 'kubernetes.io/os',
  arch: 'kubernetes.io/arch',
  zone: 'topology.kubernetes.io/zone',
  region: 'topology.kubernetes.io/region',
  controlPlaneRole: 'node-role.kubernetes.io/control-plane',
  betaOs: 'beta.kubernetes.io/os',
  betaArch: 'beta.kubernetes.io/arch',
  betaInstanceType: 'beta.kubernetes.io/instance-type',
  betaZone: 'failure-domain.beta.kubernetes.io/zone',
  betaRegion: 'failure-domain.beta.kubernetes.io/region',
  excludeFromLoadBalancers: 'node.kubernetes.io/exclude-from-external-load-balancers',
  /** On an EndpointSlice: the Service that it belongs to. */
  serviceName: 'kubernetes.io/service-name',
  /** On Endpoints and EndpointSlices of a Service without a cluster IP. */
  headless: 'service.kubernetes.io/headless',
  endpointSliceManagedBy: 'endpointslice.kubernetes.io/managed-by',
  /** On Endpoints that must not be mirrored to EndpointSlices. */
  skipMirror: 'endpointslice.kubernetes.io/skip-mirror',
} as const;

/** See also `volumeAnnotations`. */
export const wellKnownAnnotations = {
  lastApplied: 'kubectl.kubernetes.io/last-applied-configuration',
  /** On a pod: the container for `kubectl logs` and `kubectl exec` without `--container`. */
  defaultContainer: 'kubectl.kubernetes.io/default-container',
  /** On Endpoints that serve as a legacy leader election lock. */
  leader: 'control-plane.alpha.kubernetes.io/leader',
  /** On Endpoints and EndpointSlices: the time of the change that caused the last write, for measuring latency. */
  lastChangeTriggerTime: 'endpoints.kubernetes.io/last-change-trigger-time',
  deploymentRevision: 'deployment.kubernetes.io/revision',
  /** On the ResourceClaim that the scheduler creates for a pod's extended resources. */
  extendedResourceClaim: 'resource.kubernetes.io/extended-resource-claim',
  ingressClass: 'kubernetes.io/ingress.class',
  isDefaultIngressClass: 'ingressclass.kubernetes.io/is-default-class',
  /** On a Service: the older form of `spec.loadBalancerSourceRanges`. */
  loadBalancerSourceRanges: 'service.beta.kubernetes.io/load-balancer-source-ranges',
  serviceAccountName: 'kubernetes.io/service-account.name',
  rbacAutoUpdate: 'rbac.authorization.kubernetes.io/autoupdate',
  /** On a Node whose volumes the controller manager attaches and detaches. */
  controllerManagedAttachDetach: 'volumes.kubernetes.io/controller-managed-attach-detach',
} as const;

export const wellKnownTaints = {
  notReady: 'node.kubernetes.io/not-ready',
  unreachable: 'node.kubernetes.io/unreachable',
  unschedulable: 'node.kubernetes.io/unschedulable',
  outOfService: 'node.kubernetes.io/out-of-service',
  memoryPressure: 'node.kubernetes.io/memory-pressure',
  diskPressure: 'node.kubernetes.io/disk-pressure',
  pidPressure: 'node.kubernetes.io/pid-pressure',
  networkUnavailable: 'node.kubernetes.io/network-unavailable',
} as const;

export const wellKnownFinalizers = {
  pvProtection: 'kubernetes.io/pv-protection',
  pvcProtection: 'kubernetes.io/pvc-protection',
  vacProtection: 'kubernetes.io/vac-protection',
  /** Keeps an allocated ResourceClaim. */
  claimProtection: 'resource.kubernetes.io/delete-protection',
} as const;

export const secretTypes = {
  bootstrapToken: 'bootstrap.kubernetes.io/token',
  serviceAccountToken: 'kubernetes.io/service-account-token',
} as const;

/** The built-in signers of CertificateSigningRequests. */
export const signerNames = {
  client: 'kubernetes.io/kube-apiserver-client',
  kubeletClient: 'kubernetes.io/kube-apiserver-client-kubelet',
  kubeletServing: 'kubernetes.io/kubelet-serving',
  legacyUnknown: 'kubernetes.io/legacy-unknown',
} as const;
