/** Fields that Kubernetes 1.34 does not have. They are not walked. */
export const newerFields: ReadonlySet<string> = new Set([
  'V1CSIDriverSpec.preventPodSchedulingIfMissing',
  'V1CSIDriverSpec.serviceAccountTokenInSecrets',
  'V1Device.nodeAllocatableResourceMappings',
  'V1DeviceAttribute.bools',
  'V1DeviceAttribute.ints',
  'V1DeviceAttribute.strings',
  'V1DeviceAttribute.versions',
  'V1NodeStatus.declaredFeatures',
  'V1PodCertificateProjection.userAnnotations',
  'V1PodSpec.schedulingGroup',
  'V1PodStatus.allocatedResources',
  'V1PodStatus.nodeAllocatableResourceClaimStatuses',
  'V1PodStatus.resources',
  'V1ResourceHealth.message',
  'V1VolumeMountStatus.volumeStatus',
]);
