# What naru does with each feature gate and field of Kubernetes. Tests fail until a new one is listed here. See README.md.
gates:
  # On by default in Kubernetes, and naru behaves as if it were on.
  implemented:
    APIResponseCompression APIServerIdentity AggregatedDiscoveryRemoveBetaType
    AllowParsingUserUIDFromCertAuth AllowServiceExternalIPs AllowUnsafeMalformedObjectDeletion
    AnonymousAuthConfigurableEndpoints AnyVolumeDataSource AuthorizeNodeWithSelectors
    AuthorizePodWebsocketUpgradeCreatePermission AuthorizeWithSelectors CRDObservedGenerationTracking
    CRDValidationRatcheting CSIServiceAccountTokenSecrets CSIStorageCapacity ClearingNominatedNodeNameAfterBinding
    ClusterTrustBundle ClusterTrustBundleProjection ContainerRestartRules CustomResourceFieldSelectors DRAAdminAccess
    DRAConsumableCapacity DRADeviceBindingConditions DRADeviceTaintRules DRADeviceTaints DRAExtendedResource
    DRAFractionalCapacityRange DRAPartitionableDevices DRAPrioritizedList DRAResourceClaimDeviceStatus
    DRASchedulerFilterTimeout DeploymentReplicaSetTerminatingReplicas DisableNodeKubeProxyVersion
    DynamicResourceAllocation EnvFiles ExcludeAdmissionWebhookVirtualResources ExecProbeTimeout
    ExtendWebSocketsToKubelet GracefulNodeShutdown GracefulNodeShutdownBasedOnPodPriority HPAConfigurableTolerance
    HPAGeneration HPAScaleToZero HostnameOverride ImageVolume InPlacePodLevelResourcesVerticalScaling
    InPlacePodVerticalScaling InPlacePodVerticalScalingInitContainers JobBackoffLimitPerIndex JobManagedBy
    JobPodReplacementPolicy JobSuccessPolicy KubeProxyIPVS KubeletCgroupDriverFromCRI KubeletEnsureSecretPulledImages
    KubeletFineGrainedAuthz KubeletInUserNamespace LogarithmicScaleDown ManifestBasedAdmissionControlConfig
    MatchLabelKeysInPodAffinity MatchLabelKeysInPodTopologySpread MatchLabelKeysInPodTopologySpreadSelectorMerge
    MaxUnavailableStatefulSet MultiCIDRServiceAllocator MutablePodResourcesForSuspendedJobs
    MutableSchedulingDirectivesForSuspendedJobs MutatingAdmissionPolicy NFTablesProxyMode
    NodeControllerLeaseCircuitBreaker NodeDeclaredFeatures NodeInclusionPolicyInPodTopologySpread OpenAPIEnums
    OrderedNamespaceDeletion PersistentVolumeClaimUnusedSinceTime PodCertificateProjection PodCertificateRequest
    PodDeletionCost PodLevelResources PodLevelResourcesFixDefaulting PodLevelResourcesFixKubeletQOSClass
    PodLifecycleSleepAction PodLifecycleSleepActionAllowZero PodObservedGenerationTracking
    PodReadyToStartContainersCondition PodSchedulingReadiness PodTopologyLabelsAdmission PortForwardWebsockets
    PreferSameTrafficDistribution PreventStaticPodAPIReferences ProcMountType RecoverVolumeExpansionFailure
    RecursiveReadOnlyMounts RelaxedDNSSearchValidation RelaxedEnvironmentVariableValidation RelaxedServiceNameValidation
    ReloadKubeletClientCAFile ReloadKubeletServerCertificateFile RemoteRequestHeaderUID
    RestartAllContainersOnContainerExits RetryGenerateName RotateKubeletServerCertificate
    SeparateTaintEvictionController ServiceAccountNodeAudienceRestriction ServiceAccountTokenJTI
    ServiceAccountTokenNodeBinding ServiceAccountTokenNodeBindingValidation ServiceAccountTokenPodNodeInfo
    ServiceCIDRStatusFieldWiping SidecarContainers SizeBasedListCostEstimate StatefulSetSemanticRevisionComparison
    StorageCapacityScoring StorageVersionHash StorageVersionMigrator StrictIPCIDRValidation
    StructuredAuthenticationConfiguration SupplementalGroupsPolicy TokenRequestServiceAccountUIDValidation
    TranslateStreamCloseWebsocketRequests UnauthenticatedHTTP2DOSMitigation UserNamespacesSupport VolumeAttributesClass
    VolumeLimitScaling WatchList WebhookRoundTripLoadBalancing
  # On by default, but it only changes how upstream's programs work inside.
  internal:
    AtomicFIFO ClientsAllowCARotation ClientsAllowTLSCacheGC InOrderInformers InOrderInformersBatchProcess
    InformerResourceVersion UnlockWhileProcessingFIFO WatchListClient
    BtreeWatchCache ConcurrentWatchObjectDecode ConsistentListFromCache ContextualLogging
    DeclarativeValidation DeclarativeValidationBeta DetectCacheInconsistency DisableAllocatorDualWrite EtcdRangeStream
    HPAOptimizedSelectorStore ListFromCacheSnapshot LoggingBetaOptions NFTablesNetlink OpportunisticBatching
    PLEGOnDemandRelist ResilientWatchCacheInitialization SchedulerAsyncPreemption SchedulerPopFromBackoffQ
    SchedulerQueueingHints StaleControllerConsistencyDaemonSet StaleControllerConsistencyHPA
    StaleControllerConsistencyJob StaleControllerConsistencyReplicaSet StaleControllerConsistencyStatefulSet
    StorageNamespaceIndex StreamingCollectionEncodingToJSON StreamingCollectionEncodingToProtobuf
    WatchCacheInitializationPostStartHook
  # On by default, but naru lacks the feature. The compatibility page lists the same names.
  missing:
    APIServerTracing CPUManagerPolicyBetaOptions CPUManagerPolicyOptions ComponentFlagz ComponentStatusz
    ConstrainedImpersonation ContainerCheckpoint CustomCPUCFSQuotaPeriod DRAResourceClaimGranularStatusAuthorization
    DisableCPUQuotaWithExclusiveCPUs ExternalServiceAccountTokenSigner HugepageAwareEviction ImageMaximumGCAge
    KubeletCrashLoopBackOffMax KubeletPSI KubeletPodResourcesDynamicResources KubeletPodResourcesGet
    KubeletPodResourcesListUseActivePods KubeletSeparateDiskGC KubeletServiceAccountTokenForCredentialProviders
    KubeletTracing MemoryQoS MutableCSINodeAllocatableCount NativeHistograms NodeLogQuery NodeSwap NominatedNodeNameForExpectation
    PodsAPI ResourceHealthStatus ResourceHealthStatusMessage SELinuxChangePolicy SELinuxMount
    SELinuxMountReadWriteOncePod StructuredAuthenticationConfigurationEgressSelector
    StructuredAuthenticationConfigurationJWKSMetrics SystemdWatchdog TopologyManagerPolicyBetaOptions
    TopologyManagerPolicyOptions UnknownVersionInteroperabilityProxy WatchListCompression WinDSR WinOverlay
    WindowsGracefulNodeShutdown
  # Off by default. The API server drops the fields that it guards, with a warning.
  dropped:
    APIServerWebhookAuthenticationToken AtomicWriteVolumeUserFields CSIVolumeHealth ContainerStopSignals
    CoordinatedLeaderElection DRADerivedAttributes DRADeviceCompatibilityGroups DRAListTypeAttributes
    DRANodeAllocatableResources DRAOptionalNodeOperations DRAPartitionableDevicesType EmptyDirVolumeMode
    EvictionRequestAPI GRPCContainerProbeTLS GenericWorkload H2CContainerProbe ImageVolumeWithDigest
    InPlacePodVerticalScalingSchedulerPreemption PodLogsQuerySplitStreams ShardedListAndWatch VolumeBindMountOptions
    WorkloadWithJob
fields:
  # Stored and served, but no component acts on it. The compatibility page says so.
  missing:
    core.v1.ContainerStatus: allocatedResourcesStatus
    core.v1.NodeSystemInfo: swap
    core.v1.PersistentVolumeSpec: awsElasticBlockStore azureDisk azureFile cephfs cinder fc flexVolume flocker
      gcePersistentDisk glusterfs iscsi photonPersistentDisk portworxVolume quobyte rbd scaleIO storageos vsphereVolume
    core.v1.PodSecurityContext: seLinuxChangePolicy windowsOptions
    core.v1.PodStatusResult: metadata status
    core.v1.SecurityContext: windowsOptions
    core.v1.SerializedReference: reference
    core.v1.TypedObjectReference: namespace
    core.v1.Volume: awsElasticBlockStore azureDisk azureFile cephfs cinder fc flexVolume flocker gcePersistentDisk
      gitRepo glusterfs iscsi photonPersistentDisk portworxVolume quobyte rbd scaleIO storageos vsphereVolume
    storage.v1.CSIDriverSpec: nodeAllocatableUpdatePeriodSeconds seLinuxMount
  # Defaulted, validated and acted on as in Kubernetes, except for the differences on the compatibility page.
  implemented:
    admission.v1.AdmissionRequest: dryRun kind name namespace object oldObject operation options requestKind
      requestResource requestSubResource resource subResource uid userInfo
    admission.v1.AdmissionResponse: allowed auditAnnotations patch patchType status uid warnings
    admission.v1.AdmissionReview: request response
    admissionregistration.v1.ApplyConfiguration: expression
    admissionregistration.v1.AuditAnnotation: key valueExpression
    admissionregistration.v1.ExpressionWarning: fieldRef warning
    admissionregistration.v1.JSONPatch: expression
    admissionregistration.v1.MatchCondition: expression name
    admissionregistration.v1.MatchResources: excludeResourceRules matchPolicy namespaceSelector objectSelector
      resourceRules
    admissionregistration.v1.MutatingAdmissionPolicy: metadata spec
    admissionregistration.v1.MutatingAdmissionPolicyBinding: metadata spec
    admissionregistration.v1.MutatingAdmissionPolicyBindingSpec: matchResources paramRef policyName
    admissionregistration.v1.MutatingAdmissionPolicySpec: failurePolicy matchConditions matchConstraints mutations
      paramKind reinvocationPolicy variables
    admissionregistration.v1.MutatingWebhook: admissionReviewVersions clientConfig failurePolicy matchConditions
      matchPolicy name namespaceSelector objectSelector reinvocationPolicy rules sideEffects timeoutSeconds
    admissionregistration.v1.MutatingWebhookConfiguration: metadata webhooks
    admissionregistration.v1.Mutation: applyConfiguration jsonPatch patchType
    admissionregistration.v1.NamedRuleWithOperations: apiGroups apiVersions operations resourceNames resources scope
    admissionregistration.v1.ParamKind: apiVersion kind
    admissionregistration.v1.ParamRef: name namespace parameterNotFoundAction selector
    admissionregistration.v1.RuleWithOperations: apiGroups apiVersions operations resources scope
    admissionregistration.v1.ServiceReference: name namespace path port
    admissionregistration.v1.TypeChecking: expressionWarnings
    admissionregistration.v1.ValidatingAdmissionPolicy: metadata spec status
    admissionregistration.v1.ValidatingAdmissionPolicyBinding: metadata spec
    admissionregistration.v1.ValidatingAdmissionPolicyBindingSpec: matchResources paramRef policyName validationActions
    admissionregistration.v1.ValidatingAdmissionPolicySpec: auditAnnotations failurePolicy matchConditions
      matchConstraints paramKind validations variables
    admissionregistration.v1.ValidatingAdmissionPolicyStatus: conditions observedGeneration typeChecking
    admissionregistration.v1.ValidatingWebhook: admissionReviewVersions clientConfig failurePolicy matchConditions
      matchPolicy name namespaceSelector objectSelector rules sideEffects timeoutSeconds
    admissionregistration.v1.ValidatingWebhookConfiguration: metadata webhooks
    admissionregistration.v1.Validation: expression message messageExpression reason
    admissionregistration.v1.Variable: expression name
    admissionregistration.v1.WebhookClientConfig: caBundle service url
    apidiscovery.v2.APIGroupDiscovery: metadata versions
    apidiscovery.v2.APIResourceDiscovery: categories resource responseKind scope shortNames singularResource
      subresources verbs
    apidiscovery.v2.APISubresourceDiscovery: acceptedTypes responseKind subresource verbs
    apidiscovery.v2.APIVersionDiscovery: freshness resources version
    apiextensions.v1.ConversionRequest: desiredAPIVersion objects uid
    apiextensions.v1.ConversionResponse: convertedObjects result uid
    apiextensions.v1.ConversionReview: request response
    apiextensions.v1.CustomResourceColumnDefinition: description format jsonPath name priority type
    apiextensions.v1.CustomResourceConversion: strategy webhook
    apiextensions.v1.CustomResourceDefinition: metadata spec status
    apiextensions.v1.CustomResourceDefinitionCondition: lastTransitionTime message observedGeneration reason status type
    apiextensions.v1.CustomResourceDefinitionNames: categories kind listKind plural shortNames singular
    apiextensions.v1.CustomResourceDefinitionSpec: conversion group names preserveUnknownFields scope versions
    apiextensions.v1.CustomResourceDefinitionStatus: acceptedNames conditions observedGeneration storedVersions
    apiextensions.v1.CustomResourceDefinitionVersion: additionalPrinterColumns deprecated deprecationWarning name schema
      selectableFields served storage subresources
    apiextensions.v1.CustomResourceSubresourceScale: labelSelectorPath specReplicasPath statusReplicasPath
    apiextensions.v1.CustomResourceSubresources: scale status
    apiextensions.v1.CustomResourceValidation: openAPIV3Schema
    apiextensions.v1.ExternalDocumentation: description url
    apiextensions.v1.JSONSchemaProps: $ref $schema additionalItems additionalProperties allOf anyOf default definitions
      dependencies description enum example exclusiveMaximum exclusiveMinimum externalDocs format id items maxItems
      maxLength maxProperties maximum minItems minLength minProperties minimum multipleOf not nullable oneOf pattern
      patternProperties properties required title type uniqueItems x-kubernetes-embedded-resource
      x-kubernetes-int-or-string x-kubernetes-list-map-keys x-kubernetes-list-type x-kubernetes-map-type
      x-kubernetes-preserve-unknown-fields x-kubernetes-validations
    apiextensions.v1.SelectableField: jsonPath
    apiextensions.v1.ServiceReference: name namespace path port
    apiextensions.v1.ValidationRule: fieldPath message messageExpression optionalOldSelf reason rule
    apiextensions.v1.WebhookClientConfig: caBundle service url
    apiextensions.v1.WebhookConversion: clientConfig conversionReviewVersions
    apiregistration.v1.APIService: metadata spec status
    apiregistration.v1.APIServiceCondition: lastTransitionTime message reason status type
    apiregistration.v1.APIServiceSpec: caBundle group groupPriorityMinimum insecureSkipTLSVerify service version
      versionPriority
    apiregistration.v1.APIServiceStatus: conditions
    apiregistration.v1.ServiceReference: name namespace port
    apps.v1.ControllerRevision: data metadata revision
    apps.v1.DaemonSet: metadata spec status
    apps.v1.DaemonSetCondition: lastTransitionTime message reason status type
    apps.v1.DaemonSetSpec: minReadySeconds revisionHistoryLimit selector template updateStrategy
    apps.v1.DaemonSetStatus: collisionCount conditions currentNumberScheduled desiredNumberScheduled numberAvailable
      numberMisscheduled numberReady numberUnavailable observedGeneration updatedNumberScheduled
    apps.v1.DaemonSetUpdateStrategy: rollingUpdate type
    apps.v1.Deployment: metadata spec status
    apps.v1.DeploymentCondition: lastTransitionTime lastUpdateTime message reason status type
    apps.v1.DeploymentSpec: minReadySeconds paused progressDeadlineSeconds replicas revisionHistoryLimit selector
      strategy template
    apps.v1.DeploymentStatus: availableReplicas collisionCount conditions observedGeneration readyReplicas replicas
      terminatingReplicas unavailableReplicas updatedReplicas
    apps.v1.DeploymentStrategy: rollingUpdate type
    apps.v1.ReplicaSet: metadata spec status
    apps.v1.ReplicaSetCondition: lastTransitionTime message reason status type
    apps.v1.ReplicaSetSpec: minReadySeconds replicas selector template
    apps.v1.ReplicaSetStatus: availableReplicas conditions fullyLabeledReplicas observedGeneration readyReplicas
      replicas terminatingReplicas
    apps.v1.RollingUpdateDaemonSet: maxSurge maxUnavailable
    apps.v1.RollingUpdateDeployment: maxSurge maxUnavailable
    apps.v1.RollingUpdateStatefulSetStrategy: maxUnavailable partition
    apps.v1.StatefulSet: metadata spec status
    apps.v1.StatefulSetCondition: lastTransitionTime message reason status type
    apps.v1.StatefulSetOrdinals: start
    apps.v1.StatefulSetPersistentVolumeClaimRetentionPolicy: whenDeleted whenScaled
    apps.v1.StatefulSetSpec: minReadySeconds ordinals persistentVolumeClaimRetentionPolicy podManagementPolicy replicas
      revisionHistoryLimit selector serviceName template updateStrategy volumeClaimTemplates
    apps.v1.StatefulSetStatus: availableReplicas collisionCount conditions currentReplicas currentRevision
      observedGeneration readyReplicas replicas updateRevision updatedReplicas
    apps.v1.StatefulSetUpdateStrategy: rollingUpdate type
    authentication.v1.BoundObjectReference: apiVersion kind name uid
    authentication.v1.SelfSubjectReview: metadata status
    authentication.v1.SelfSubjectReviewStatus: userInfo
    authentication.v1.TokenRequest: metadata spec status
    authentication.v1.TokenRequestSpec: audiences boundObjectRef expirationSeconds
    authentication.v1.TokenRequestStatus: expirationTimestamp token
    authentication.v1.TokenReview: metadata spec status
    authentication.v1.TokenReviewSpec: audiences token
    authentication.v1.TokenReviewStatus: audiences authenticated error user
    authentication.v1.UserInfo: extra groups uid username
    authorization.v1.FieldSelectorAttributes: rawSelector requirements
    authorization.v1.LabelSelectorAttributes: rawSelector requirements
    authorization.v1.LocalSubjectAccessReview: metadata spec status
    authorization.v1.NonResourceAttributes: path verb
    authorization.v1.NonResourceRule: nonResourceURLs verbs
    authorization.v1.ResourceAttributes: fieldSelector group labelSelector name namespace resource subresource verb
      version
    authorization.v1.ResourceRule: apiGroups resourceNames resources verbs
    authorization.v1.SelfSubjectAccessReview: metadata spec status
    authorization.v1.SelfSubjectAccessReviewSpec: nonResourceAttributes resourceAttributes
    authorization.v1.SelfSubjectRulesReview: metadata spec status
    authorization.v1.SelfSubjectRulesReviewSpec: namespace
    authorization.v1.SubjectAccessReview: metadata spec status
    authorization.v1.SubjectAccessReviewSpec: extra groups nonResourceAttributes resourceAttributes uid user
    authorization.v1.SubjectAccessReviewStatus: allowed denied evaluationError reason
    authorization.v1.SubjectRulesReviewStatus: evaluationError incomplete nonResourceRules resourceRules
    autoscaling.v1.CrossVersionObjectReference: apiVersion kind name
    autoscaling.v1.HorizontalPodAutoscaler: metadata spec status
    autoscaling.v1.HorizontalPodAutoscalerSpec: maxReplicas minReplicas scaleTargetRef targetCPUUtilizationPercentage
    autoscaling.v1.HorizontalPodAutoscalerStatus: currentCPUUtilizationPercentage currentReplicas desiredReplicas
      lastScaleTime observedGeneration
    autoscaling.v1.Scale: metadata spec status
    autoscaling.v1.ScaleSpec: replicas
    autoscaling.v1.ScaleStatus: replicas selector
    autoscaling.v2.ContainerResourceMetricSource: container name target
    autoscaling.v2.ContainerResourceMetricStatus: container current name
    autoscaling.v2.CrossVersionObjectReference: apiVersion kind name
    autoscaling.v2.ExternalMetricSource: metric target
    autoscaling.v2.ExternalMetricStatus: current metric
    autoscaling.v2.HPAScalingPolicy: periodSeconds type value
    autoscaling.v2.HPAScalingRules: policies selectPolicy stabilizationWindowSeconds tolerance
    autoscaling.v2.HorizontalPodAutoscaler: metadata spec status
    autoscaling.v2.HorizontalPodAutoscalerBehavior: scaleDown scaleUp
    autoscaling.v2.HorizontalPodAutoscalerCondition: lastTransitionTime message observedGeneration reason status type
    autoscaling.v2.HorizontalPodAutoscalerSpec: behavior maxReplicas metrics minReplicas scaleTargetRef
    autoscaling.v2.HorizontalPodAutoscalerStatus: conditions currentMetrics currentReplicas desiredReplicas
      lastScaleTime observedGeneration
    autoscaling.v2.MetricIdentifier: name selector
    autoscaling.v2.MetricSpec: containerResource external object pods resource type
    autoscaling.v2.MetricStatus: containerResource external object pods resource type
    autoscaling.v2.MetricTarget: averageUtilization averageValue type value
    autoscaling.v2.MetricValueStatus: averageUtilization averageValue value
    autoscaling.v2.ObjectMetricSource: describedObject metric target
    autoscaling.v2.ObjectMetricStatus: current describedObject metric
    autoscaling.v2.PodsMetricSource: metric target
    autoscaling.v2.PodsMetricStatus: current metric
    autoscaling.v2.ResourceMetricSource: name target
    autoscaling.v2.ResourceMetricStatus: current name
    batch.v1.CronJob: metadata spec status
    batch.v1.CronJobSpec: concurrencyPolicy failedJobsHistoryLimit jobTemplate schedule startingDeadlineSeconds
      successfulJobsHistoryLimit suspend timeZone
    batch.v1.CronJobStatus: active lastScheduleTime lastSuccessfulTime
    batch.v1.Job: metadata spec status
    batch.v1.JobCondition: lastProbeTime lastTransitionTime message reason status type
    batch.v1.JobSpec: activeDeadlineSeconds backoffLimit backoffLimitPerIndex completionMode completions managedBy
      manualSelector maxFailedIndexes parallelism podFailurePolicy podReplacementPolicy selector successPolicy suspend
      template ttlSecondsAfterFinished
    batch.v1.JobStatus: active completedIndexes completionTime conditions failed failedIndexes ready startTime succeeded
      terminating uncountedTerminatedPods
    batch.v1.JobTemplateSpec: metadata spec
    batch.v1.PodFailurePolicy: rules
    batch.v1.PodFailurePolicyOnExitCodesRequirement: containerName operator values
    batch.v1.PodFailurePolicyOnPodConditionsPattern: status type
    batch.v1.PodFailurePolicyRule: action onExitCodes onPodConditions
    batch.v1.SuccessPolicy: rules
    batch.v1.SuccessPolicyRule: succeededCount succeededIndexes
    batch.v1.UncountedTerminatedPods: failed succeeded
    certificates.v1.CertificateSigningRequest: metadata spec status
    certificates.v1.CertificateSigningRequestCondition: lastTransitionTime lastUpdateTime message reason status type
    certificates.v1.CertificateSigningRequestSpec: expirationSeconds extra groups request signerName uid usages username
    certificates.v1.CertificateSigningRequestStatus: certificate conditions
    certificates.v1.ClusterTrustBundle: metadata spec
    certificates.v1.ClusterTrustBundleSpec: signerName trustBundle
    certificates.v1.PodCertificateRequest: metadata spec status
    certificates.v1.PodCertificateRequestSpec: maxExpirationSeconds nodeName nodeUID podName podUID serviceAccountName
      serviceAccountUID signerName stubPKCS10Request unverifiedUserAnnotations
    certificates.v1.PodCertificateRequestStatus: beginRefreshAt certificateChain conditions notAfter notBefore
    coordination.v1.Lease: metadata spec
    coordination.v1.LeaseSpec: acquireTime holderIdentity leaseDurationSeconds leaseTransitions renewTime
    core.v1.Affinity: nodeAffinity podAffinity podAntiAffinity
    core.v1.AppArmorProfile: localhostProfile type
    core.v1.AttachedVolume: devicePath name
    core.v1.Binding: metadata target
    core.v1.CSIPersistentVolumeSource: controllerExpandSecretRef controllerPublishSecretRef driver fsType
      nodeExpandSecretRef nodePublishSecretRef nodeStageSecretRef readOnly volumeAttributes volumeHandle
    core.v1.CSIVolumeSource: driver fsType nodePublishSecretRef readOnly volumeAttributes
    core.v1.Capabilities: add drop
    core.v1.ClientIPConfig: timeoutSeconds
    core.v1.ClusterTrustBundleProjection: labelSelector name optional path signerName
    core.v1.ComponentCondition: error message status type
    core.v1.ComponentStatus: conditions metadata
    core.v1.ConfigMap: binaryData data immutable metadata
    core.v1.ConfigMapEnvSource: name optional
    core.v1.ConfigMapKeySelector: key name optional
    core.v1.ConfigMapNodeConfigSource: kubeletConfigKey name namespace resourceVersion uid
    core.v1.ConfigMapProjection: items name optional
    core.v1.ConfigMapVolumeSource: defaultMode items name optional
    core.v1.Container: args command env envFrom image imagePullPolicy lifecycle livenessProbe name ports readinessProbe
      resizePolicy resources restartPolicy restartPolicyRules securityContext startupProbe stdin stdinOnce
      terminationMessagePath terminationMessagePolicy tty volumeDevices volumeMounts workingDir
    core.v1.ContainerExtendedResourceRequest: containerName requestName resourceName
    core.v1.ContainerImage: names sizeBytes
    core.v1.ContainerPort: containerPort hostIP hostPort name protocol
    core.v1.ContainerResizePolicy: resourceName restartPolicy
    core.v1.ContainerRestartRule: action exitCodes
    core.v1.ContainerRestartRuleOnExitCodes: operator values
    core.v1.ContainerState: running terminated waiting
    core.v1.ContainerStateRunning: startedAt
    core.v1.ContainerStateTerminated: containerID exitCode finishedAt message reason signal startedAt
    core.v1.ContainerStateWaiting: message reason
    core.v1.ContainerStatus: allocatedResources containerID image imageID lastState name ready resources restartCount
      started state stopSignal user volumeMounts
    core.v1.ContainerUser: linux
    core.v1.DaemonEndpoint: Port
    core.v1.DownwardAPIProjection: items
    core.v1.DownwardAPIVolumeFile: fieldRef mode path resourceFieldRef
    core.v1.DownwardAPIVolumeSource: defaultMode items
    core.v1.EmptyDirVolumeSource: medium sizeLimit
    core.v1.EndpointAddress: hostname ip nodeName targetRef
    core.v1.EndpointPort: appProtocol name port protocol
    core.v1.EndpointSubset: addresses notReadyAddresses ports
    core.v1.Endpoints: metadata subsets
    core.v1.EnvFromSource: configMapRef prefix secretRef
    core.v1.EnvVar: name value valueFrom
    core.v1.EnvVarSource: configMapKeyRef fieldRef fileKeyRef resourceFieldRef secretKeyRef
    core.v1.EphemeralContainer: args command env envFrom image imagePullPolicy lifecycle livenessProbe name ports
      readinessProbe resizePolicy resources restartPolicy restartPolicyRules securityContext startupProbe stdin
      stdinOnce targetContainerName terminationMessagePath terminationMessagePolicy tty volumeDevices volumeMounts
      workingDir
    core.v1.EphemeralVolumeSource: volumeClaimTemplate
    core.v1.Event: action count eventTime firstTimestamp involvedObject lastTimestamp message metadata reason related
      reportingComponent reportingInstance series source type
    core.v1.EventSeries: count lastObservedTime
    core.v1.EventSource: component host
    core.v1.ExecAction: command
    core.v1.FileKeySelector: key optional path volumeName
    core.v1.GRPCAction: port service
    core.v1.HTTPGetAction: host httpHeaders path port scheme
    core.v1.HTTPHeader: name value
    core.v1.HostAlias: hostnames ip
    core.v1.HostIP: ip
    core.v1.HostPathVolumeSource: path type
    core.v1.ImageVolumeSource: pullPolicy reference
    core.v1.KeyToPath: key mode path
    core.v1.Lifecycle: postStart preStop
    core.v1.LifecycleHandler: exec httpGet sleep tcpSocket
    core.v1.LimitRange: metadata spec
    core.v1.LimitRangeItem: default defaultRequest max maxLimitRequestRatio min type
    core.v1.LimitRangeSpec: limits
    core.v1.LinuxContainerUser: gid supplementalGroups uid
    core.v1.LoadBalancerIngress: hostname ip ipMode ports
    core.v1.LoadBalancerStatus: ingress
    core.v1.LocalObjectReference: name
    core.v1.LocalVolumeSource: fsType path
    core.v1.ModifyVolumeStatus: status targetVolumeAttributesClassName
    core.v1.NFSVolumeSource: path readOnly server
    core.v1.Namespace: metadata spec status
    core.v1.NamespaceCondition: lastTransitionTime message reason status type
    core.v1.NamespaceSpec: finalizers
    core.v1.NamespaceStatus: conditions phase
    core.v1.Node: metadata spec status
    core.v1.NodeAddress: address type
    core.v1.NodeAffinity: preferredDuringSchedulingIgnoredDuringExecution requiredDuringSchedulingIgnoredDuringExecution
    core.v1.NodeCondition: lastHeartbeatTime lastTransitionTime message reason status type
    core.v1.NodeConfigSource: configMap
    core.v1.NodeConfigStatus: active assigned error lastKnownGood
    core.v1.NodeDaemonEndpoints: kubeletEndpoint
    core.v1.NodeFeatures: supplementalGroupsPolicy
    core.v1.NodeProxyOptions: path
    core.v1.NodeRuntimeHandler: features name
    core.v1.NodeRuntimeHandlerFeatures: recursiveReadOnlyMounts userNamespaces
    core.v1.NodeSelector: nodeSelectorTerms
    core.v1.NodeSelectorRequirement: key operator values
    core.v1.NodeSelectorTerm: matchExpressions matchFields
    core.v1.NodeSpec: configSource externalID podCIDR podCIDRs providerID taints unschedulable
    core.v1.NodeStatus: addresses allocatable capacity conditions config daemonEndpoints declaredFeatures features
      images nodeInfo phase runtimeHandlers volumesAttached volumesInUse
    core.v1.NodeSystemInfo: architecture bootID containerRuntimeVersion kernelVersion kubeProxyVersion kubeletVersion
      machineID operatingSystem osImage runningInUserNamespace systemUUID
    core.v1.ObjectFieldSelector: apiVersion fieldPath
    core.v1.ObjectReference: apiVersion fieldPath kind name namespace resourceVersion uid
    core.v1.PersistentVolume: metadata spec status
    core.v1.PersistentVolumeClaim: metadata spec status
    core.v1.PersistentVolumeClaimCondition: lastProbeTime lastTransitionTime message reason status type
    core.v1.PersistentVolumeClaimSpec: accessModes dataSource dataSourceRef resources selector storageClassName
      volumeAttributesClassName volumeMode volumeName
    core.v1.PersistentVolumeClaimStatus: accessModes allocatedResourceStatuses allocatedResources capacity conditions
      currentVolumeAttributesClassName modifyVolumeStatus phase
    core.v1.PersistentVolumeClaimTemplate: metadata spec
    core.v1.PersistentVolumeClaimVolumeSource: claimName readOnly
    core.v1.PersistentVolumeSpec: accessModes capacity claimRef csi hostPath local mountOptions nfs nodeAffinity
      persistentVolumeReclaimPolicy storageClassName volumeAttributesClassName volumeMode
    core.v1.PersistentVolumeStatus: lastPhaseTransitionTime message phase reason
    core.v1.Pod: metadata spec status
    core.v1.PodAffinity: preferredDuringSchedulingIgnoredDuringExecution requiredDuringSchedulingIgnoredDuringExecution
    core.v1.PodAffinityTerm: labelSelector matchLabelKeys mismatchLabelKeys namespaceSelector namespaces topologyKey
    core.v1.PodAntiAffinity: preferredDuringSchedulingIgnoredDuringExecution
      requiredDuringSchedulingIgnoredDuringExecution
    core.v1.PodAttachOptions: container stderr stdin stdout tty
    core.v1.PodCertificateProjection: certificateChainPath credentialBundlePath keyPath keyType maxExpirationSeconds
      signerName userAnnotations
    core.v1.PodCondition: lastProbeTime lastTransitionTime message observedGeneration reason status type
    core.v1.PodDNSConfig: nameservers options searches
    core.v1.PodDNSConfigOption: name value
    core.v1.PodExecOptions: command container stderr stdin stdout tty
    core.v1.PodExtendedResourceClaimStatus: requestMappings resourceClaimName
    core.v1.PodIP: ip
    core.v1.PodLogOptions: container follow insecureSkipTLSVerifyBackend limitBytes previous sinceSeconds sinceTime
      tailLines timestamps
    core.v1.PodOS: name
    core.v1.PodPortForwardOptions: ports
    core.v1.PodProxyOptions: path
    core.v1.PodReadinessGate: conditionType
    core.v1.PodResourceClaim: name resourceClaimName resourceClaimTemplateName
    core.v1.PodResourceClaimStatus: name resourceClaimName
    core.v1.PodSchedulingGate: name
    core.v1.PodSecurityContext: appArmorProfile fsGroup fsGroupChangePolicy runAsGroup runAsNonRoot runAsUser
      seLinuxOptions seccompProfile supplementalGroups supplementalGroupsPolicy sysctls
    core.v1.PodSpec: activeDeadlineSeconds affinity automountServiceAccountToken containers dnsConfig dnsPolicy
      enableServiceLinks ephemeralContainers hostAliases hostIPC hostNetwork hostPID hostUsers hostname hostnameOverride
      imagePullSecrets initContainers nodeName nodeSelector os overhead preemptionPolicy priority priorityClassName
      readinessGates resourceClaims resources restartPolicy runtimeClassName schedulerName schedulingGates
      securityContext serviceAccount serviceAccountName setHostnameAsFQDN shareProcessNamespace subdomain
      terminationGracePeriodSeconds tolerations topologySpreadConstraints volumes
    core.v1.PodStatus: allocatedResources conditions containerStatuses ephemeralContainerStatuses
      extendedResourceClaimStatus hostIP hostIPs initContainerStatuses message nominatedNodeName observedGeneration
      phase podIP podIPs qosClass reason resize resourceClaimStatuses resources startTime
    core.v1.PodTemplate: metadata template
    core.v1.PodTemplateSpec: metadata spec
    core.v1.PortStatus: error port protocol
    core.v1.PreferredSchedulingTerm: preference weight
    core.v1.Probe: exec failureThreshold grpc httpGet initialDelaySeconds periodSeconds successThreshold tcpSocket
      terminationGracePeriodSeconds timeoutSeconds
    core.v1.ProjectedVolumeSource: defaultMode sources
    core.v1.RangeAllocation: data metadata range
    core.v1.ReplicationController: metadata spec status
    core.v1.ReplicationControllerCondition: lastTransitionTime message reason status type
    core.v1.ReplicationControllerSpec: minReadySeconds replicas selector template
    core.v1.ReplicationControllerStatus: availableReplicas conditions fullyLabeledReplicas observedGeneration
      readyReplicas replicas
    core.v1.ResourceClaim: name request
    core.v1.ResourceFieldSelector: containerName divisor resource
    core.v1.ResourceQuota: metadata spec status
    core.v1.ResourceQuotaSpec: hard scopeSelector scopes
    core.v1.ResourceQuotaStatus: hard used
    core.v1.ResourceRequirements: claims limits requests
    core.v1.SELinuxOptions: level role type user
    core.v1.ScopeSelector: matchExpressions
    core.v1.ScopedResourceSelectorRequirement: operator scopeName values
    core.v1.SeccompProfile: localhostProfile type
    core.v1.Secret: data immutable metadata stringData type
    core.v1.SecretEnvSource: name optional
    core.v1.SecretKeySelector: key name optional
    core.v1.SecretProjection: items name optional
    core.v1.SecretReference: name namespace
    core.v1.SecretVolumeSource: defaultMode items optional secretName
    core.v1.SecurityContext: allowPrivilegeEscalation appArmorProfile capabilities privileged procMount
      readOnlyRootFilesystem runAsGroup runAsNonRoot runAsUser seLinuxOptions seccompProfile
    core.v1.Service: metadata spec status
    core.v1.ServiceAccount: automountServiceAccountToken imagePullSecrets metadata secrets
    core.v1.ServiceAccountTokenProjection: audience expirationSeconds path
    core.v1.ServicePort: appProtocol name nodePort port protocol targetPort
    core.v1.ServiceProxyOptions: path
    core.v1.ServiceSpec: allocateLoadBalancerNodePorts clusterIP clusterIPs externalIPs externalName
      externalTrafficPolicy healthCheckNodePort internalTrafficPolicy ipFamilies ipFamilyPolicy loadBalancerClass
      loadBalancerIP loadBalancerSourceRanges ports publishNotReadyAddresses selector sessionAffinity
      sessionAffinityConfig trafficDistribution type
    core.v1.ServiceStatus: conditions loadBalancer
    core.v1.SessionAffinityConfig: clientIP
    core.v1.SleepAction: seconds
    core.v1.Sysctl: name value
    core.v1.TCPSocketAction: host port
    core.v1.Taint: effect key timeAdded value
    core.v1.Toleration: effect key operator tolerationSeconds value
    core.v1.TopologySelectorLabelRequirement: key values
    core.v1.TopologySelectorTerm: matchLabelExpressions
    core.v1.TopologySpreadConstraint: labelSelector matchLabelKeys maxSkew minDomains nodeAffinityPolicy
      nodeTaintsPolicy topologyKey whenUnsatisfiable
    core.v1.TypedLocalObjectReference: apiGroup kind name
    core.v1.TypedObjectReference: apiGroup kind name
    core.v1.Volume: configMap csi downwardAPI emptyDir ephemeral hostPath image name nfs persistentVolumeClaim projected
      secret
    core.v1.VolumeDevice: devicePath name
    core.v1.VolumeMount: mountPath mountPropagation name readOnly recursiveReadOnly subPath subPathExpr
    core.v1.VolumeMountStatus: mountPath name readOnly recursiveReadOnly
    core.v1.VolumeNodeAffinity: required
    core.v1.VolumeProjection: clusterTrustBundle configMap downwardAPI podCertificate secret serviceAccountToken
    core.v1.VolumeResourceRequirements: limits requests
    core.v1.WeightedPodAffinityTerm: podAffinityTerm weight
    discovery.v1.Endpoint: addresses conditions deprecatedTopology hints hostname nodeName targetRef zone
    discovery.v1.EndpointConditions: ready serving terminating
    discovery.v1.EndpointHints: forNodes forZones
    discovery.v1.EndpointPort: appProtocol name port protocol
    discovery.v1.EndpointSlice: addressType endpoints metadata ports
    discovery.v1.ForNode: name
    discovery.v1.ForZone: name
    events.v1.Event: action deprecatedCount deprecatedFirstTimestamp deprecatedLastTimestamp deprecatedSource eventTime
      metadata note reason regarding related reportingController reportingInstance series type
    events.v1.EventSeries: count lastObservedTime
    flowcontrol.v1.ExemptPriorityLevelConfiguration: lendablePercent nominalConcurrencyShares
    flowcontrol.v1.FlowDistinguisherMethod: type
    flowcontrol.v1.FlowSchema: metadata spec status
    flowcontrol.v1.FlowSchemaCondition: lastTransitionTime message reason status type
    flowcontrol.v1.FlowSchemaSpec: distinguisherMethod matchingPrecedence priorityLevelConfiguration rules
    flowcontrol.v1.FlowSchemaStatus: conditions
    flowcontrol.v1.GroupSubject: name
    flowcontrol.v1.LimitResponse: queuing type
    flowcontrol.v1.LimitedPriorityLevelConfiguration: borrowingLimitPercent lendablePercent limitResponse
      nominalConcurrencyShares
    flowcontrol.v1.NonResourcePolicyRule: nonResourceURLs verbs
    flowcontrol.v1.PolicyRulesWithSubjects: nonResourceRules resourceRules subjects
    flowcontrol.v1.PriorityLevelConfiguration: metadata spec status
    flowcontrol.v1.PriorityLevelConfigurationCondition: lastTransitionTime message reason status type
    flowcontrol.v1.PriorityLevelConfigurationReference: name
    flowcontrol.v1.PriorityLevelConfigurationSpec: exempt limited type
    flowcontrol.v1.PriorityLevelConfigurationStatus: conditions
    flowcontrol.v1.QueuingConfiguration: handSize queueLengthLimit queues
    flowcontrol.v1.ResourcePolicyRule: apiGroups clusterScope namespaces resources verbs
    flowcontrol.v1.ServiceAccountSubject: name namespace
    flowcontrol.v1.Subject: group kind serviceAccount user
    flowcontrol.v1.UserSubject: name
    meta.v1.APIGroup: name preferredVersion serverAddressByClientCIDRs versions
    meta.v1.APIVersions: serverAddressByClientCIDRs versions
    meta.v1.ApplyOptions: dryRun fieldManager force
    meta.v1.Condition: lastTransitionTime message observedGeneration reason status type
    meta.v1.CreateOptions: dryRun fieldManager fieldValidation
    meta.v1.DeleteOptions: dryRun gracePeriodSeconds ignoreStoreReadErrorWithClusterBreakingPotential orphanDependents
      preconditions propagationPolicy
    meta.v1.FieldSelectorRequirement: key operator values
    meta.v1.GetOptions: resourceVersion
    meta.v1.GroupResource: group resource
    meta.v1.GroupVersionForDiscovery: groupVersion version
    meta.v1.GroupVersionKind: group kind version
    meta.v1.GroupVersionResource: group resource version
    meta.v1.LabelSelector: matchExpressions matchLabels
    meta.v1.LabelSelectorRequirement: key operator values
    meta.v1.List: items metadata
    meta.v1.ListMeta: continue remainingItemCount resourceVersion selfLink
    meta.v1.ListOptions: allowWatchBookmarks continue fieldSelector labelSelector limit resourceVersion
      resourceVersionMatch sendInitialEvents timeoutSeconds watch
    meta.v1.ManagedFieldsEntry: apiVersion fieldsType fieldsV1 manager operation subresource time
    meta.v1.ObjectMeta: annotations creationTimestamp deletionGracePeriodSeconds deletionTimestamp finalizers
      generateName generation labels managedFields name namespace ownerReferences resourceVersion selfLink uid
    meta.v1.OwnerReference: apiVersion blockOwnerDeletion controller kind name uid
    meta.v1.PartialObjectMetadata: metadata
    meta.v1.PatchOptions: dryRun fieldManager fieldValidation force
    meta.v1.Preconditions: resourceVersion uid
    meta.v1.ServerAddressByClientCIDR: clientCIDR serverAddress
    meta.v1.Status: code details message metadata reason status
    meta.v1.StatusCause: field message reason
    meta.v1.StatusDetails: causes group kind name retryAfterSeconds uid
    meta.v1.Table: columnDefinitions metadata rows
    meta.v1.TableColumnDefinition: description format name priority type
    meta.v1.TableOptions: includeObject
    meta.v1.TableRow: cells conditions object
    meta.v1.TableRowCondition: message reason status type
    meta.v1.UpdateOptions: dryRun fieldManager fieldValidation
    networking.v1.HTTPIngressPath: backend path pathType
    networking.v1.HTTPIngressRuleValue: paths
    networking.v1.IPAddress: metadata spec
    networking.v1.IPAddressSpec: parentRef
    networking.v1.IPBlock: cidr except
    networking.v1.Ingress: metadata spec status
    networking.v1.IngressBackend: resource service
    networking.v1.IngressClass: metadata spec
    networking.v1.IngressClassParametersReference: apiGroup kind name namespace scope
    networking.v1.IngressClassSpec: controller parameters
    networking.v1.IngressLoadBalancerIngress: hostname ip ports
    networking.v1.IngressLoadBalancerStatus: ingress
    networking.v1.IngressPortStatus: error port protocol
    networking.v1.IngressRule: host http
    networking.v1.IngressServiceBackend: name port
    networking.v1.IngressSpec: defaultBackend ingressClassName rules tls
    networking.v1.IngressStatus: loadBalancer
    networking.v1.IngressTLS: hosts secretName
    networking.v1.NetworkPolicy: metadata spec
    networking.v1.NetworkPolicyEgressRule: ports to
    networking.v1.NetworkPolicyIngressRule: from ports
    networking.v1.NetworkPolicyPeer: ipBlock namespaceSelector podSelector
    networking.v1.NetworkPolicyPort: endPort port protocol
    networking.v1.NetworkPolicySpec: egress ingress podSelector policyTypes
    networking.v1.ParentReference: group name namespace resource
    networking.v1.ServiceBackendPort: name number
    networking.v1.ServiceCIDR: metadata spec status
    networking.v1.ServiceCIDRSpec: cidrs
    networking.v1.ServiceCIDRStatus: conditions
    node.v1.Overhead: podFixed
    node.v1.RuntimeClass: handler metadata overhead scheduling
    node.v1.Scheduling: nodeSelector tolerations
    policy.v1.Eviction: deleteOptions metadata
    policy.v1.PodDisruptionBudget: metadata spec status
    policy.v1.PodDisruptionBudgetSpec: maxUnavailable minAvailable selector unhealthyPodEvictionPolicy
    policy.v1.PodDisruptionBudgetStatus: conditions currentHealthy desiredHealthy disruptedPods disruptionsAllowed
      expectedPods observedGeneration
    rbac.v1.AggregationRule: clusterRoleSelectors
    rbac.v1.ClusterRole: aggregationRule metadata rules
    rbac.v1.ClusterRoleBinding: metadata roleRef subjects
    rbac.v1.PolicyRule: apiGroups nonResourceURLs resourceNames resources verbs
    rbac.v1.Role: metadata rules
    rbac.v1.RoleBinding: metadata roleRef subjects
    rbac.v1.RoleRef: apiGroup kind name
    rbac.v1.Subject: apiGroup kind name namespace
    resource.v1.AllocatedDeviceStatus: conditions data device driver networkData pool shareID
    resource.v1.AllocationResult: allocationTimestamp devices nodeSelector
    resource.v1.CELDeviceSelector: expression
    resource.v1.CapacityRequestPolicy: default validRange validValues
    resource.v1.CapacityRequestPolicyRange: max min step
    resource.v1.CapacityRequirements: requests
    resource.v1.Counter: value
    resource.v1.CounterSet: counters name
    resource.v1.Device: allNodes allowMultipleAllocations attributes bindingConditions bindingFailureConditions
      bindsToNode capacity consumesCounters name nodeName nodeSelector taints
    resource.v1.DeviceAllocationConfiguration: opaque requests source
    resource.v1.DeviceAllocationResult: config results
    resource.v1.DeviceAttribute: bool int string version
    resource.v1.DeviceCapacity: requestPolicy value
    resource.v1.DeviceClaim: config constraints requests
    resource.v1.DeviceClaimConfiguration: opaque requests
    resource.v1.DeviceClass: metadata spec
    resource.v1.DeviceClassConfiguration: opaque
    resource.v1.DeviceClassSpec: config extendedResourceName selectors
    resource.v1.DeviceConstraint: distinctAttribute matchAttribute requests
    resource.v1.DeviceCounterConsumption: counterSet counters
    resource.v1.DeviceRequest: exactly firstAvailable name
    resource.v1.DeviceRequestAllocationResult: adminAccess bindingConditions bindingFailureConditions consumedCapacity
      device driver pool request shareID tolerations
    resource.v1.DeviceSelector: cel
    resource.v1.DeviceSubRequest: allocationMode capacity count deviceClassName name selectors tolerations
    resource.v1.DeviceTaint: effect key timeAdded value
    resource.v1.DeviceTaintRule: metadata spec status
    resource.v1.DeviceTaintRuleSpec: deviceSelector taint
    resource.v1.DeviceTaintRuleStatus: conditions
    resource.v1.DeviceTaintSelector: device driver pool
    resource.v1.DeviceToleration: effect key operator tolerationSeconds value
    resource.v1.ExactDeviceRequest: adminAccess allocationMode capacity count deviceClassName selectors tolerations
    resource.v1.NetworkDeviceData: hardwareAddress interfaceName ips
    resource.v1.OpaqueDeviceConfiguration: driver parameters
    resource.v1.ResourceClaim: metadata spec status
    resource.v1.ResourceClaimConsumerReference: apiGroup name resource uid
    resource.v1.ResourceClaimSpec: devices
    resource.v1.ResourceClaimStatus: allocation devices reservedFor
    resource.v1.ResourceClaimTemplate: metadata spec
    resource.v1.ResourceClaimTemplateSpec: metadata spec
    resource.v1.ResourcePool: generation name resourceSliceCount
    resource.v1.ResourceSlice: metadata spec
    resource.v1.ResourceSliceSpec: allNodes devices driver nodeName nodeSelector perDeviceNodeSelection pool
      sharedCounters
    scheduling.v1.PriorityClass: description globalDefault metadata preemptionPolicy value
    storage.v1.CSIDriver: metadata spec
    storage.v1.CSIDriverSpec: attachRequired fsGroupPolicy podInfoOnMount preventPodSchedulingIfMissing
      requiresRepublish serviceAccountTokenInSecrets storageCapacity tokenRequests volumeLifecycleModes
    storage.v1.CSINode: metadata spec status
    storage.v1.CSINodeDriver: allocatable name nodeID topologyKeys
    storage.v1.CSINodeSpec: drivers
    storage.v1.CSIStorageCapacity: capacity maximumVolumeSize metadata nodeTopology storageClassName
    storage.v1.StorageClass: allowVolumeExpansion allowedTopologies metadata mountOptions parameters provisioner
      reclaimPolicy volumeBindingMode
    storage.v1.TokenRequest: audience expirationSeconds
    storage.v1.VolumeAttachment: metadata spec status
    storage.v1.VolumeAttachmentSource: inlineVolumeSpec persistentVolumeName
    storage.v1.VolumeAttachmentSpec: attacher nodeName source
    storage.v1.VolumeAttachmentStatus: attachError attached attachmentMetadata detachError
    storage.v1.VolumeAttributesClass: driverName metadata parameters
    storage.v1.VolumeError: errorCode message time
    storage.v1.VolumeNodeResources: count
    storagemigration.v1.StorageVersionMigration: metadata spec status
    storagemigration.v1.StorageVersionMigrationSpec: resource
    storagemigration.v1.StorageVersionMigrationStatus: conditions resourceVersion
