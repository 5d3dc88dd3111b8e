/** Defaults of pods and pod templates; upstream's pkg/apis/core/v1/defaults.go. */
import type { Container, PodSpec, Probe, Volume } from './object.ts';
import { allContainers } from './pod-containers.ts';
import { containerTotals, isHugePages, isPodLevelResource } from './pod-resources.ts';
import { defaultPullPolicy } from './image-reference.ts';
import { parseQuantity } from './quantity.ts';

const DEFAULT_MODE = 0o644;
const DEFAULT_TERMINATION_GRACE_PERIOD_SECONDS = 30;
const SERVICE_ACCOUNT_TOKEN_EXPIRATION_SECONDS = 3600;

interface PodDefaultsOptions {
  /** False for templates. Only pods get defaults for host network ports, requests (from limits), enableServiceLinks and a negative grace period. */
  readonly isPod: boolean;
}

/** Sets the defaults of a pod's spec, or of a template's. */
export function setPodSpecDefaults(spec: PodSpec, { isPod }: PodDefaultsOptions): void {
  spec.restartPolicy ??= 'Always';
  spec.terminationGracePeriodSeconds ??= DEFAULT_TERMINATION_GRACE_PERIOD_SECONDS;
  if (isPod && spec.terminationGracePeriodSeconds < 0) spec.terminationGracePeriodSeconds = 1;
  spec.dnsPolicy ??= 'ClusterFirst';
  if (isPod) spec.enableServiceLinks ??= true;
  spec.securityContext ??= {};
  spec.schedulerName ??= 'default-scheduler';
  // Keep the deprecated `serviceAccount` alias in sync with `serviceAccountName`.
  if (spec.serviceAccountName === undefined && spec.serviceAccount !== undefined)
    spec.serviceAccountName = spec.serviceAccount;
  if (spec.serviceAccountName !== undefined) spec.serviceAccount = spec.serviceAccountName;
  for (const volume of spec.volumes ?? []) setVolumeDefaults(volume);
  for (const container of allContainers(spec)) {
    setContainerDefaults(container, { hostPorts: isPod && spec.hostNetwork === true });
    if (isPod) setRequestsFromLimits(container);
  }
}

/**
 * Completes the pod-level resources of a new pod, after admission has completed its containers. A missing request is the containers'
 * total, or else the limit. A missing limit is their total if each has one, but at least the request.
 */
export function setPodLevelDefaults(spec: PodSpec): void {
  const { resources } = spec;
  if (resources === undefined || Object.keys({ ...resources.limits, ...resources.requests }).length === 0) return;
  for (const [name, total] of containerTotals(spec, 'limits'))
    if (isHugePages(name) && resources.requests?.[name] === undefined)
      (resources.limits ??= {})[name] ??= total.toString();
  const limits = Object.entries(resources.limits ?? {});
  const totals = [...containerTotals(spec, 'requests')].filter(([name]) => !isHugePages(name));
  for (const [name, amount] of [...totals, ...limits])
    if (isPodLevelResource(name)) (resources.requests ??= {})[name] ??= amount.toString();
  for (const [name, total] of containerTotals(spec, 'limits')) {
    const request = resources.requests?.[name];
    if (request === undefined || !isPodLevelResource(name)) continue;
    if (allContainers(spec).every((each) => each.resources?.limits?.[name] !== undefined))
      (resources.limits ??= {})[name] ??= parseQuantity(request).compare(total) > 0 ? request : total.toString();
  }
}

function setContainerDefaults(container: Container, { hostPorts }: { readonly hostPorts: boolean }): void {
  container.imagePullPolicy ??= defaultPullPolicy(container.image ?? '');
  container.terminationMessagePath ??= '/dev/termination-log';
  container.terminationMessagePolicy ??= 'File';
  container.resources ??= {};
  for (const port of container.ports ?? []) {
    port.protocol ??= 'TCP';
    if (hostPorts) port.hostPort ??= port.containerPort;
  }
  for (const { valueFrom } of container.env ?? []) {
    if (valueFrom?.fieldRef !== undefined) valueFrom.fieldRef.apiVersion ??= 'v1';
    if (valueFrom?.resourceFieldRef !== undefined) valueFrom.resourceFieldRef.divisor ??= '0';
    if (valueFrom?.fileKeyRef !== undefined) valueFrom.fileKeyRef.optional ??= false;
  }
  setProbeDefaults(container.livenessProbe);
  setProbeDefaults(container.readinessProbe);
  setProbeDefaults(container.startupProbe);
  for (const handler of [container.lifecycle?.postStart, container.lifecycle?.preStop])
    setHttpGetDefaults(handler?.httpGet);
}

function setProbeDefaults(probe: Probe | undefined): void {
  if (probe === undefined) return;
  setHttpGetDefaults(probe.httpGet);
  if (probe.grpc !== undefined) probe.grpc.service ??= '';
  // Zero means unset, because these fields are not pointers upstream.
  probe.timeoutSeconds ||= 1;
  probe.periodSeconds ||= 10;
  probe.successThreshold ||= 1;
  probe.failureThreshold ||= 3;
}

function setHttpGetDefaults(httpGet: { path?: string; scheme?: string } | undefined): void {
  if (httpGet === undefined) return;
  httpGet.path ||= '/';
  httpGet.scheme ||= 'HTTP';
}

function setRequestsFromLimits(container: Container): void {
  const limits = container.resources?.limits;
  if (container.resources === undefined || limits === undefined) return;
  container.resources.requests = { ...limits, ...container.resources.requests };
}

const volumeSources = ['configMap', 'downwardAPI', 'secret', 'projected'] as const;

function setVolumeDefaults(volume: Volume): void {
  if (Object.keys(volume).every((field) => field === 'name')) volume.emptyDir = {};
  for (const source of volumeSources) {
    const value = volume[source];
    if (value !== undefined) value.defaultMode ??= DEFAULT_MODE;
  }
  setVolumeSourceDefaults(volume);
  if (volume.image !== undefined) volume.image.pullPolicy ??= defaultPullPolicy(volume.image.reference ?? '');
  for (const item of volume.downwardAPI?.items ?? []) {
    if (item.fieldRef !== undefined) item.fieldRef.apiVersion ??= 'v1';
    if (item.resourceFieldRef !== undefined) item.resourceFieldRef.divisor ??= '0';
  }
  for (const source of volume.projected?.sources ?? []) {
    if (source.serviceAccountToken !== undefined)
      source.serviceAccountToken.expirationSeconds ??= SERVICE_ACCOUNT_TOKEN_EXPIRATION_SECONDS;
    for (const item of source.downwardAPI?.items ?? []) {
      if (item.fieldRef !== undefined) item.fieldRef.apiVersion ??= 'v1';
      if (item.resourceFieldRef !== undefined) item.resourceFieldRef.divisor ??= '0';
    }
  }
  const template = volume.ephemeral?.volumeClaimTemplate?.spec;
  if (template !== undefined) template.volumeMode ??= 'Filesystem';
}

/** Sets the defaults of the volume sources that pods and PersistentVolumes have in common. */
export function setVolumeSourceDefaults(
  volume: Pick<Volume, 'hostPath' | 'iscsi' | 'rbd' | 'azureDisk' | 'scaleIO'>,
): void {
  if (volume.hostPath !== undefined) volume.hostPath.type ??= '';
  if (volume.iscsi !== undefined) volume.iscsi.iscsiInterface ||= 'default';
  if (volume.rbd !== undefined) {
    volume.rbd.pool ||= 'rbd';
    volume.rbd.user ||= 'admin';
    volume.rbd.keyring ||= '/etc/ceph/keyring';
  }
  if (volume.azureDisk !== undefined)
    volume.azureDisk = {
      cachingMode: 'ReadWrite',
      fsType: 'ext4',
      readOnly: false,
      kind: 'Shared',
      ...volume.azureDisk,
    };
  if (volume.scaleIO !== undefined) {
    volume.scaleIO.storageMode ||= 'ThinProvisioned';
    volume.scaleIO.fsType ||= 'xfs';
  }
}
