import { UsageError, type Clock } from '@naru/component';
import type { AdmissionConfig } from './admission-config.ts';
import type { AdmissionPlugin } from '../registry/admission.ts';
import type { ObservingAuthorizer } from '../authorization/cluster-authorizer.ts';
import {
  certificateApproval,
  certificateSigning,
  certificateSubjectRestriction,
  clusterTrustBundleAttest,
  podCertificateSigning,
} from './certificates.ts';
import { defaultIngressClass } from './default-ingress-class.ts';
import { defaultTolerationSeconds } from './default-toleration-seconds.ts';
import { limitRanger } from './limit-ranger.ts';
import { namespaceLifecycle } from './namespace-lifecycle.ts';
import { nodeRestriction } from './node-restriction.ts';
import { mutatingPolicies } from './policies/mutating-policies.ts';
import { unsupportedVolumeWarnings } from './unsupported-volume-warnings.ts';
import { validatingPolicies } from './policies/validating-policies.ts';
import { podResizeValidator } from './pod-resize-validator.ts';
import { podSecurity } from './pod-security/pod-security.ts';
import { podTopologyLabels } from './pod-topology-labels.ts';
import { priority } from './priority.ts';
import { networkPolicyWarnings } from './network-policy-warnings.ts';
import { processRuntimeWarnings } from './process-runtime-warnings.ts';
import { rbacEscalation } from './rbac-escalation.ts';
import { withReinvocation, type DynamicMutation } from './reinvocation.ts';
import { resourceQuotaPlugin } from './resource-quota.ts';
import { runtimeClass } from './runtime-class.ts';
import { serviceAccountPlugin } from './service-account.ts';
import { defaultStorageClass, persistentVolumeClaimResize, storageObjectInUseProtection } from './storage-defaults.ts';
import { taintNodesByCondition } from './taint-nodes-by-condition.ts';
import { mutatingWebhooks } from './webhooks/mutating-webhooks.ts';
import { validatingWebhooks } from './webhooks/validating-webhooks.ts';
import type { WebhookClient } from '../webhook/webhook-client.ts';
import { deviceAdminAccess } from './device-admin-access.ts';
import { fakeNodePodCidrs } from './fake-node-pod-cidrs.ts';
import { loopbackAddresses } from './loopback-addresses.ts';
import { addonRestriction } from './addon-restriction.ts';
import { alwaysPullImages } from './always-pull-images.ts';
import { anonymousBindingWarning } from './anonymous-binding-warning.ts';
import { denyPrivileged } from './deny-privileged.ts';
import { denyServiceExternalIps } from './deny-service-external-ips.ts';
import { eventRateLimit } from './event-rate-limit.ts';
import { ownerReferencesPermission } from './owner-references-permission.ts';
import { nodeDeclaredFeatureValidator } from './node-declared-features.ts';

interface AdmissionOptions {
  /** `--enable-admission-plugins`: plugins to enable in addition to the defaults. */
  readonly enable?: readonly string[];
  /** `--disable-admission-plugins`. */
  readonly disable?: readonly string[];
  /** Plugin settings from `--admission-control-config-file`. */
  readonly config?: AdmissionConfig | undefined;
  /** Whether pods get their ServiceAccount's token mounted; needs a signing key. Default true. */
  readonly mountServiceAccountTokens?: boolean;
  /** Used for the plugins' authorization checks. Without it, RBAC privilege escalation is not checked. */
  readonly authorizer?: ObservingAuthorizer;
  /** `--allowed-loopback-cidrs`, with its default resolved. */
  readonly allowedLoopbackCidrs?: readonly string[];
  /** `--allow-privileged`. Default true. */
  readonly allowsPrivileged?: boolean | undefined;
  /** Whether most anonymous requests get 401 only because `--anonymous-auth` is not set. */
  readonly limitsAnonymous?: boolean;
  /** `--image-advice`. */
  readonly imageAdvice?: string | undefined;
  readonly webhooks: WebhookClient;
  readonly clock: Clock;
  readonly random: () => number;
}

interface Entry<Plugin = AdmissionPlugin> {
  readonly plugin: Plugin;
  readonly isDefault: boolean;
}

/** Upstream plugins that are not implemented here. `--disable-admission-plugins` accepts and ignores their names. */
const unimplementedPlugins: ReadonlySet<string> = new Set([
  'AlwaysAdmit',
  'AlwaysDeny',
  'ExtendedResourceToleration',
  'ImagePolicyWebhook',
  'LimitPodHardAntiAffinityTopology',
  'NamespaceAutoProvision',
  'NamespaceExists',
  'PodNodeSelector',
  'PodTolerationRestriction',
]);

/** Every plugin, in upstream's order. */
function allPlugins(options: AdmissionOptions): {
  readonly inTree: readonly Entry[];
  readonly mutations: readonly Entry<DynamicMutation>[];
  readonly validations: readonly Entry[];
} {
  const { clock, authorizer, webhooks: client } = options;
  const { manifests = {} } = options.config ?? {};
  return {
    inTree: inTreePlugins(options),
    mutations: [
      { plugin: mutatingPolicies({ authorizer }, manifests.MutatingAdmissionPolicy), isDefault: true },
      { plugin: mutatingWebhooks({ client, authorizer }, manifests.MutatingAdmissionWebhook), isDefault: true },
    ],
    validations: [
      { plugin: validatingPolicies({ authorizer }, manifests.ValidatingAdmissionPolicy), isDefault: true },
      { plugin: validatingWebhooks({ client, authorizer }, manifests.ValidatingAdmissionWebhook), isDefault: true },
      { plugin: processRuntimeWarnings(options.imageAdvice), isDefault: true },
      { plugin: networkPolicyWarnings, isDefault: true },
      { plugin: unsupportedVolumeWarnings, isDefault: true },
      // Runs last, so that requests rejected by other plugins are never charged to a quota.
      { plugin: resourceQuotaPlugin(clock), isDefault: true },
    ],
  };
}

function inTreePlugins(options: AdmissionOptions): readonly Entry[] {
  const { mountServiceAccountTokens = true, authorizer, clock, random } = options;
  return [
    { plugin: namespaceLifecycle, isDefault: true },
    { plugin: limitRanger, isDefault: true },
    { plugin: serviceAccountPlugin({ mountTokens: mountServiceAccountTokens, clock, random }), isDefault: true },
    { plugin: nodeRestriction(authorizer), isDefault: true },
    { plugin: taintNodesByCondition, isDefault: true },
    { plugin: fakeNodePodCidrs, isDefault: true },
    { plugin: alwaysPullImages, isDefault: false },
    { plugin: podSecurity(options.config?.podSecurity), isDefault: true },
    { plugin: priority, isDefault: true },
    { plugin: defaultTolerationSeconds, isDefault: true },
    { plugin: eventRateLimit(options.config?.eventLimits ?? [], clock), isDefault: false },
    { plugin: defaultStorageClass, isDefault: true },
    { plugin: storageObjectInUseProtection, isDefault: true },
    { plugin: ownerReferencesPermission(authorizer), isDefault: false },
    { plugin: persistentVolumeClaimResize, isDefault: true },
    { plugin: runtimeClass, isDefault: true },
    { plugin: certificateApproval(authorizer), isDefault: true },
    { plugin: certificateSigning(authorizer), isDefault: true },
    { plugin: clusterTrustBundleAttest(authorizer), isDefault: true },
    { plugin: certificateSubjectRestriction, isDefault: true },
    { plugin: defaultIngressClass, isDefault: true },
    { plugin: denyServiceExternalIps, isDefault: false },
    { plugin: podTopologyLabels, isDefault: true },
    { plugin: nodeDeclaredFeatureValidator, isDefault: true },
    { plugin: podResizeValidator, isDefault: true },
  ];
}

/**
 * Returns the enabled plugins in execution order.
 * @throws UsageError for an unknown plugin name, or for enabling a plugin that is not implemented.
 */
export function createAdmissionPlugins(options: AdmissionOptions): readonly AdmissionPlugin[] {
  const { enable = [], disable = [] } = options;
  const { inTree, mutations, validations } = allPlugins(options);
  const known = new Set([...inTree, ...mutations, ...validations].map(({ plugin }) => plugin.name));
  for (const name of enable) {
    if (known.has(name)) continue;
    const why = unimplementedPlugins.has(name) ? 'is not supported' : 'is unknown';
    throw new UsageError(`enable-admission-plugins: plugin ${JSON.stringify(name)} ${why}`);
  }
  for (const name of disable) {
    if (!known.has(name) && !unimplementedPlugins.has(name))
      throw new UsageError(`disable-admission-plugins: plugin ${JSON.stringify(name)} is unknown`);
    if (enable.includes(name))
      throw new UsageError(
        `${JSON.stringify(name)} in enable-admission-plugins and disable-admission-plugins overlapped`,
      );
  }
  if (enable.includes('EventRateLimit') && options.config?.eventLimits === undefined)
    throw new UsageError(
      'enable-admission-plugins: EventRateLimit needs its limits in --admission-control-config-file',
    );
  const on = <Plugin extends { readonly name: string }>(entries: readonly Entry<Plugin>[]): readonly Plugin[] =>
    entries
      .filter(({ plugin, isDefault }) => (isDefault || enable.includes(plugin.name)) && !disable.includes(plugin.name))
      .map(({ plugin }) => plugin);
  const checks = [
    loopbackAddresses(options.allowedLoopbackCidrs ?? []),
    deviceAdminAccess,
    addonRestriction,
    ...(options.allowsPrivileged === false ? [denyPrivileged] : []),
    ...(options.limitsAnonymous === true ? [anonymousBindingWarning] : []),
    ...(options.authorizer === undefined
      ? []
      : [rbacEscalation(options.authorizer), podCertificateSigning(options.authorizer)]),
  ];
  return [...checks, ...on(inTree), withReinvocation(on(inTree), on(mutations)), ...on(validations)];
}
