import { UsageError } from '@naru/component';
import type { ControllerContext, ControlLoop } from './controller-context.ts';
import { AttachDetachController } from './attachdetach/attach-detach-controller.ts';
import { CronJobController } from './cronjob/cron-job-controller.ts';
import { DaemonSetController } from './daemonset/daemon-set-controller.ts';
import { JobController } from './job/job-controller.ts';
import { PvProtectionController } from './storage-protection/pv-protection-controller.ts';
import { PvcProtectionController } from './storage-protection/pvc-protection-controller.ts';
import { StatefulSetController } from './statefulset/stateful-set-controller.ts';
import { BootstrapSignerController } from './bootstrap-tokens/bootstrap-signer-controller.ts';
import { TokenCleanerController } from './bootstrap-tokens/token-cleaner-controller.ts';
import { CsrApprovingController } from './certificates/csr-approving-controller.ts';
import { CsrCleanerController } from './certificates/csr-cleaner-controller.ts';
import { CsrSigningController } from './certificates/csr-signing-controller.ts';
import { ClusterRoleAggregationController } from './clusterrole-aggregation/cluster-role-aggregation-controller.ts';
import { EphemeralVolumeController } from './ephemeral-volume/ephemeral-volume-controller.ts';
import { LocalVolumeProvisioner } from './local-volume/local-volume-provisioner.ts';
import { PersistentVolumeBinderController } from './persistentvolume/persistent-volume-binder-controller.ts';
import { PersistentVolumeExpanderController } from './volume-expand/persistent-volume-expander-controller.ts';
import { DisruptionController } from './disruption/disruption-controller.ts';
import { TtlController } from './ttl/ttl-controller.ts';
import { TtlAfterFinishedController } from './ttl-after-finished/ttl-after-finished-controller.ts';
import { DeploymentController } from './deployment/deployment-controller.ts';
import { EndpointsController } from './endpoints/endpoints-controller.ts';
import { GarbageCollector } from './garbage-collector/garbage-collector.ts';
import { NodeIpamController } from './node-ipam/node-ipam-controller.ts';
import { NodeLifecycleController } from './node-lifecycle/node-lifecycle-controller.ts';
import { TaintEvictionController } from './node-lifecycle/taint-eviction-controller.ts';
import { HorizontalPodAutoscalerController } from './podautoscaler/horizontal-pod-autoscaler-controller.ts';
import { PodGcController } from './pod-gc/pod-gc-controller.ts';
import { EndpointSliceController } from './endpointslice/endpoint-slice-controller.ts';
import { EndpointSliceMirroringController } from './endpointslicemirroring/endpoint-slice-mirroring-controller.ts';
import { NamespaceController } from './namespace/namespace-controller.ts';
import { ReplicaSetController } from './replicaset/replica-set-controller.ts';
import { replicaSetKind, replicationControllerKind } from './replicaset/replica-kind.ts';
import { DeviceTaintEvictionController } from './resourceclaim/device-taint-eviction-controller.ts';
import { ResourceClaimController } from './resourceclaim/resource-claim-controller.ts';
import { ResourceQuotaController } from './resourcequota/resource-quota-controller.ts';
import { RootCaPublisher } from './serviceaccount/root-ca-publisher.ts';
import { ServiceCidrsController } from './servicecidrs/service-cidrs-controller.ts';
import { ServiceLbController } from './service-lb/service-lb-controller.ts';
import { TokensController } from './serviceaccount/tokens-controller.ts';
import { ServiceAccountController } from './serviceaccount/service-account-controller.ts';
import { VacProtectionController } from './storage-protection/vac-protection-controller.ts';
import { PodCertificateRequestCleaner } from './certificates/pod-certificate-request-cleaner.ts';
import { TrustBundlePublisher } from './certificates/trust-bundle-publisher.ts';
import { StorageVersionMigrator } from './storage-version-migration/storage-version-migrator.ts';

type MakeControlLoop = (context: ControllerContext) => ControlLoop | undefined;

/** Controller factories by upstream's names. A factory returns undefined if the options disable its controller. */
const controllers: Readonly<Record<string, MakeControlLoop>> = {
  'serviceaccount-controller': (context) => new ServiceAccountController(context),
  'serviceaccount-token-controller': (context) =>
    context.options.serviceAccountKey === undefined
      ? undefined
      : new TokensController(context, context.options.serviceAccountKey),
  'root-ca-certificate-publisher-controller': (context) =>
    context.options.rootCa === undefined ? undefined : new RootCaPublisher(context, context.options.rootCa),
  'replicaset-controller': (context) =>
    new ReplicaSetController(context, replicaSetKind, context.options.concurrentSyncs.replicaSet),
  'replicationcontroller-controller': (context) =>
    new ReplicaSetController(context, replicationControllerKind, context.options.concurrentSyncs.replicationController),
  'daemonset-controller': (context) => new DaemonSetController(context),
  'statefulset-controller': (context) => new StatefulSetController(context),
  'job-controller': (context) => new JobController(context),
  'cronjob-controller': (context) => new CronJobController(context),
  'deployment-controller': (context) => new DeploymentController(context),
  'endpoints-controller': (context) => new EndpointsController(context),
  'endpointslice-controller': (context) => new EndpointSliceController(context),
  'endpointslice-mirroring-controller': (context) => new EndpointSliceMirroringController(context),
  'namespace-controller': (context) => new NamespaceController(context),
  'node-lifecycle-controller': (context) => new NodeLifecycleController(context),
  'taint-eviction-controller': (context) => new TaintEvictionController(context),
  'node-ipam-controller': (context) =>
    context.options.allocateNodeCidrs ? new NodeIpamController(context) : undefined,
  'pod-garbage-collector-controller': (context) => new PodGcController(context),
  'persistentvolume-binder-controller': (context) => new PersistentVolumeBinderController(context),
  'persistentvolume-expander-controller': (context) => new PersistentVolumeExpanderController(context),
  'persistentvolume-attach-detach-controller': (context) => new AttachDetachController(context),
  'ephemeral-volume-controller': (context) => new EphemeralVolumeController(context),
  'device-taint-eviction-controller': (context) => new DeviceTaintEvictionController(context),
  'resourceclaim-controller': (context) => new ResourceClaimController(context),
  // Not an upstream controller: upstream clusters install their own provisioner.
  'local-volume-provisioner': (context) =>
    context.options.localStorageClass === ''
      ? undefined
      : new LocalVolumeProvisioner(context, context.options.localStorageClass),
  'persistentvolumeclaim-protection-controller': (context) => new PvcProtectionController(context),
  'persistentvolume-protection-controller': (context) => new PvProtectionController(context),
  'volumeattributesclass-protection-controller': (context) => new VacProtectionController(context),
  'disruption-controller': (context) => new DisruptionController(context),
  'horizontal-pod-autoscaler-controller': (context) => new HorizontalPodAutoscalerController(context),
  'ttl-controller': (context) => new TtlController(context),
  'ttl-after-finished-controller': (context) => new TtlAfterFinishedController(context),
  'service-cidr-controller': (context) => new ServiceCidrsController(context),
  'service-lb-controller': (context) => {
    const { loadBalancerCidr = [], loadBalancerPool: pool, loadBalancerOnNodes } = context.options;
    const cidrs = [loadBalancerCidr].flat();
    if (loadBalancerOnNodes === true && (pool ?? []).length === 0)
      return new ServiceLbController(context, cidrs, 'nodes');
    return cidrs.length + (pool ?? []).length === 0 ? undefined : new ServiceLbController(context, cidrs, pool);
  },
  'resourcequota-controller': (context) => new ResourceQuotaController(context),
  'certificatesigningrequest-signing-controller': (context) =>
    context.options.signing === undefined ? undefined : new CsrSigningController(context, context.options.signing),
  'certificatesigningrequest-approving-controller': (context) => new CsrApprovingController(context),
  'certificatesigningrequest-cleaner-controller': (context) => new CsrCleanerController(context),
  'podcertificaterequest-cleaner-controller': (context) => new PodCertificateRequestCleaner(context),
  'kube-apiserver-serving-clustertrustbundle-publisher-controller': (context) =>
    context.options.rootCa === undefined ? undefined : new TrustBundlePublisher(context, context.options.rootCa),
  'storage-version-migrator-controller': (context) => new StorageVersionMigrator(context),
  'bootstrap-signer-controller': (context) => new BootstrapSignerController(context),
  'token-cleaner-controller': (context) => new TokenCleanerController(context),
  'clusterrole-aggregation-controller': (context) => new ClusterRoleAggregationController(context),
  // Must be last, so that it can reuse the informers that the other controllers requested.
  'garbage-collector-controller': (context) => new GarbageCollector(context),
};

/** Upstream controllers that are not implemented. `--controllers` accepts their names and ignores them. */
const absent: ReadonlySet<string> = new Set(
  `node-route-controller cloud-node-lifecycle-controller storageversion-garbage-collector-controller
  legacy-serviceaccount-token-cleaner-controller validatingadmissionpolicy-status-controller selinux-warning-controller`.split(
    /\s+/u,
  ),
);

/** Controllers that `*` does not enable, as upstream. */
const offByDefault: ReadonlySet<string> = new Set(['bootstrap-signer-controller', 'token-cleaner-controller']);

/** Controller names from before Kubernetes 1.28, which `--controllers` still accepts. */
const aliases: Readonly<Record<string, string>> = {
  bootstrapsigner: 'bootstrap-signer-controller',
  tokencleaner: 'token-cleaner-controller',
  'clusterrole-aggregation': 'clusterrole-aggregation-controller',
  csrapproving: 'certificatesigningrequest-approving-controller',
  csrcleaner: 'certificatesigningrequest-cleaner-controller',
  csrsigning: 'certificatesigningrequest-signing-controller',
  cronjob: 'cronjob-controller',
  daemonset: 'daemonset-controller',
  deployment: 'deployment-controller',
  disruption: 'disruption-controller',
  endpoint: 'endpoints-controller',
  endpointslice: 'endpointslice-controller',
  endpointslicemirroring: 'endpointslice-mirroring-controller',
  garbagecollector: 'garbage-collector-controller',
  job: 'job-controller',
  namespace: 'namespace-controller',
  nodeipam: 'node-ipam-controller',
  nodelifecycle: 'node-lifecycle-controller',
  'pvc-protection': 'persistentvolumeclaim-protection-controller',
  'pv-protection': 'persistentvolume-protection-controller',
  podgc: 'pod-garbage-collector-controller',
  replicaset: 'replicaset-controller',
  replicationcontroller: 'replicationcontroller-controller',
  'root-ca-cert-publisher': 'root-ca-certificate-publisher-controller',
  resourcequota: 'resourcequota-controller',
  serviceaccount: 'serviceaccount-controller',
  'serviceaccount-token': 'serviceaccount-token-controller',
  statefulset: 'statefulset-controller',
  attachdetach: 'persistentvolume-attach-detach-controller',
  'cloud-node-lifecycle': 'cloud-node-lifecycle-controller',
  'ephemeral-volume': 'ephemeral-volume-controller',
  horizontalpodautoscaling: 'horizontal-pod-autoscaler-controller',
  'legacy-service-account-token-cleaner': 'legacy-serviceaccount-token-cleaner-controller',
  'persistentvolume-binder': 'persistentvolume-binder-controller',
  'persistentvolume-expander': 'persistentvolume-expander-controller',
  'resource-claim-controller': 'resourceclaim-controller',
  route: 'node-route-controller',
  service: 'service-lb-controller',
  'storage-version-gc': 'storageversion-garbage-collector-controller',
  ttl: 'ttl-controller',
  'ttl-after-finished': 'ttl-after-finished-controller',
};

/**
 * Returns the factories of the controllers that `--controllers` selects.
 * @throws UsageError for an unknown controller name.
 */
export function selectControllers(selection: readonly string[]): readonly MakeControlLoop[] {
  return selectedControllerNames(selection).flatMap((name) => controllers[name] ?? []);
}

/** The canonical names of the controllers that `--controllers` selects. @throws UsageError for an unknown name. */
export function selectedControllerNames(selection: readonly string[]): readonly string[] {
  const all = selection.includes('*');
  const on = new Set<string>();
  const off = new Set<string>();
  for (const each of selection) {
    if (each === '*') continue;
    const given = each.replace(/^[-+]/u, '');
    const name = Object.hasOwn(aliases, given) ? aliases[given] : given;
    if (name === undefined || !(Object.hasOwn(controllers, name) || absent.has(name)))
      throw new UsageError(
        `invalid argument for "--controllers" flag: "${given}" is not in the list of known controllers`,
      );
    (each.startsWith('-') ? off : on).add(name);
  }
  return Object.keys(controllers).filter(
    (name) => !off.has(name) && ((all && !offByDefault.has(name)) || on.has(name)),
  );
}
