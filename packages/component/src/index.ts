export { backoffMs, type BackoffOptions } from './backoff.ts';
export { CertificateAuthority } from './certificate-authority.ts';
export type { CertificateRequest, RequestedCertificate } from './certificate-request.ts';
export { readSubject, type CertificateSubject } from './certificate-subject.ts';
export { ClientCertificates, type ClientCertificate } from './client-certificates.ts';
export { collectGarbage } from './collect-garbage.ts';
export { systemClock, type Cancel, type Clock } from './clock.ts';
export { DynamicTls, renewServer, RenewedConnections } from './dynamic-tls.ts';
export { ExpiringCache } from './expiring-cache.ts';
export { formatDefault, helpText, parseDuration, parseFlags, UsageError } from './flags.ts';
export type { FlagDefinition, FlagTable, FlagValues } from './flags.ts';
export { formatHostPort, parseHostPort, type HostPort } from './host-port.ts';
export { hopByHopHeaders } from './hop-by-hop-headers.ts';
export { http, https, refusePlainHttp, withoutSchemas } from './http.ts';
export { HealthServer, type HealthCheck, type HealthServerOptions } from './health-server.ts';
export { DEFAULT_REGISTRY, HELLO_IMAGE, locateImage, parseImage } from './image-name.ts';
export { parseCertificateRequest } from './parse-certificate-request.ts';
export { decodeJwt, jwsAlgorithmOf, keyIdOf, signJwt, verifyJwt, type Claims } from './jwt.ts';
export { kubeconfigTls, readKubeconfig, type KubeconfigContext } from './kubeconfig.ts';
export { createLogger, logLevels, silentLogger, type Logger, type LogLevel } from './logger.ts';
export { logFlags, runMain, type Component, type MainOptions } from './main.ts';
export { allowPortCommand, hasCapability, lowestBindablePort } from './privileges.ts';
export { collectProcessMetrics } from './process-metrics.ts';
export { readTlsFiles, trustedAuthorities, type TlsFiles, type TlsMaterial } from './tls.ts';
export { TokenFile } from './token-file.ts';
export { cgroupControllers, limitCgroup, removeCgroup, type CgroupLimits } from './cgroups.ts';
export { syncDirectory, writeDurably, writeDurablySync } from './durable-file.ts';
export {
  isMountPoint,
  mountsAt,
  mountsBelow,
  readMounts,
  unmountBelow,
  unmountTree,
  type MountEntry,
} from './mounts.ts';
export { removeFolder, removeTree } from './remove-tree.ts';
export { removeRoutes, setRoute } from './routes.ts';
export { rememberingLookup } from './name-lookup.ts';
export { attachmentNameOf, uniqueVolumeNameOf } from './volume-attachment.ts';
export { TurnBarrier } from './turn-barrier.ts';
export { onUpgrade, upgradeResponse } from './upgrades.ts';
