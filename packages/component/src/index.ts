export { kubeconfigTls, newKubeconfig, readKubeconfig } from './configuration/kubeconfig.ts';
export type { Kubeconfig, KubeconfigContext } from './configuration/kubeconfig.ts';
export { readAsciiText, readBytes, readText } from './configuration/read-file.ts';
export { readServerList, ServerList } from './configuration/server-list.ts';
export { DirectoryInUseError, lockDirectory, type DirectoryLock } from './directory-lock.ts';
export { syncDirectory, writeAllDurably, writeDurably, writeDurablySync } from './durable-file.ts';
export { Backlog, BacklogLimit, STALLED_BYTES_MIN, type Transfer } from './http/backlog-limit.ts';
export { handleClientError } from './http/client-errors.ts';
export { acceptStream, type Connect } from './http/connect.ts';
export { formatHead, isFieldValue, isToken, listMembers, trimSpace, type FieldList } from './http/fields.ts';
export { ResponseParser, type ResponseHead } from './http/response-parser.ts';
export { hopByHopHeaders } from './http/hop-by-hop-headers.ts';
export { http, https, keepParsingWhilePaused, refusePlainHttp, withoutSchemas } from './http/http.ts';
export { isPortInUse, listen } from './http/listen.ts';
export { cachedLookup } from './http/name-lookup.ts';
export { sharePort } from './http/shared-port.ts';
export { drained } from './http/drained.ts';
export { readAtMost, responseText } from './http/response-text.ts';
export { splitLines } from './http/split-lines.ts';
export { batchWrites, joinSockets, relaySockets } from './http/join-sockets.ts';
export { onUpgrade, STREAM_DRAIN_MS, upgradeResponse } from './http/upgrades.ts';
export { messageOf } from './message-of.ts';
export { shellWord } from './shell-word.ts';
export { leaderStatus } from './metrics/leader-election-metrics.ts';
export { MEMORY_BUDGET_PATH, type BudgetUsage } from './metrics/memory-budget.ts';
export { PlainHistogram, registerPlainHistograms, registerPlainValues } from './metrics/plain-metrics.ts';
export { collectProcessMetrics } from './metrics/process-metrics.ts';
export { newProcessRegistry } from './metrics/process-registry.ts';
export { checkpointMetrics } from './metrics/registry.ts';
export { RestClientMetrics } from './metrics/rest-client-metrics.ts';
export { WorkQueueMetrics } from './metrics/work-queue-metrics.ts';
export type { Registry } from 'prom-client';
export { CertificateAuthority } from './pki/certificate-authority.ts';
export {
  alternativeNames,
  CertificateSigner,
  newCertificate,
  newCertificateRequest,
  newPrivateKey,
  selfSign,
} from './pki/certificate-issuing.ts';
export type { AlternativeName, CertificateProfile, KeyPairPem, SubjectFields } from './pki/certificate-issuing.ts';
export { parseCertificateRequest, requestProblem, type RequestedCertificate } from './pki/certificate-request.ts';
export { readSubject, type CertificateSubject } from './pki/certificate-subject.ts';
export {
  clientCertificateOptions,
  ClientCertificates,
  credentialIdOf,
  type ClientCertificate,
} from './pki/client-certificates.ts';
export { DynamicTls, renewServer, RenewedConnections } from './pki/dynamic-tls.ts';
export { decodeJwt, isJwtSignedBy, issueJwt, keyIdOf, type Claims } from './pki/jwt.ts';
export {
  checkJwtKeySize,
  encodePrivateKey,
  jwsAlgorithmOf,
  parseServiceAccountKey,
  parseServiceAccountPublicKeys,
} from './pki/keys.ts';
export { needsRenewal } from './pki/renewal.ts';
export { keyPairProblem } from './pki/key-pair-problem.ts';
export {
  certificateIn,
  certificatesIn,
  dnsNamesOf,
  encodePem,
  hasCaBit,
  pemBlocks,
  validCertificatesOf,
} from './pki/pem.ts';
export { emptyRequestOf, publicKeyOfRequest, signatureProblem } from './pki/request-signature.ts';
export {
  certificatesOf,
  checkTls,
  isKeyPair,
  clientTlsOptions,
  InvalidTlsError,
  readTlsFiles,
  trustedAuthorities,
  type TlsFiles,
  type TlsMaterial,
} from './pki/tls.ts';
export { readKeyPairFlags, readTlsFlags } from './pki/tls-flags.ts';
export { defaultTlsPolicy, tlsPolicyFlags, tlsPolicyOf, type TlsPolicy } from './pki/tls-policy.ts';
export { TokenFile } from './pki/token-file.ts';
export { collectGarbage, collectStartupGarbage } from './process/collect-garbage.ts';
export { systemEnvironment, type Environment } from './process/environment.ts';
export { featureGateFlags, parseFeatureGates, warnOfIgnoredGates } from './process/feature-gates.ts';
export { parseBindAddress, parseCidrFlag, parseIpFlag } from './process/flag-values.ts';
export {
  blameFlag,
  blameFlagAsync,
  changedFlags,
  flagValues,
  givenFlags,
  helpText,
  parseDuration,
  invalidArgument,
  parseFlags,
  splitCommandLine,
  UsageError,
} from './process/flags.ts';
export type { CommandLine, Flag, FlagDefinition, FlagTable, FlagValues, GivenFlags } from './process/flags.ts';
export {
  confirmPid,
  healthEndpoints,
  healthMetricsOf,
  PID_HEADER,
  pingChecks,
  runHealthChecks,
  type HealthCheck,
  type HealthEndpoint,
} from './process/health-checks.ts';
export { HealthServer, type HealthServerOptions } from './process/health-server.ts';
export { formatHostPort, parseHostPort, type HostPort } from './process/host-port.ts';
export { Restartable } from './process/restartable.ts';
export { openLog } from './process/log-destination.ts';
export { createLogger, silentLogger, type Logger } from './process/logger.ts';
export {
  PARENT_PID_VARIABLE,
  parseProgramFlags,
  runMain,
  StopRequest,
  type Component,
  type MainOptions,
} from './process/run-main.ts';
export { backoffMs } from './time/backoff.ts';
export { AbandonedWork, TimeSlicer, type LongWork, type Steps } from './time/time-slicer.ts';
export { clusterTime, realTime, systemClock } from './time/clock.ts';
export type { Cancel, Clock, TimerKind, TimerOptions, VirtualTime, Work } from './time/clock.ts';
export { ExpiringCache } from './time/expiring-cache.ts';
export { deferReset } from './http2/defer-reset.ts';
export { startTimeout, timeoutSignal } from './time/timeout.ts';
export { TurnBarrier } from './time/turn-barrier.ts';
export { waitAtMost } from './time/wait-at-most.ts';
export { buildInfo, gitVersion, kubernetesRelease, kubernetesVersion, naruVersion } from './version.ts';
export { WorkQueue, type WorkQueueOptions } from './time/work-queue.ts';
export { connects, resolves, unlessAborted } from './outcomes.ts';
export { concurrencyLimit, unlimited, type ConcurrencyLimit } from './concurrency-limit.ts';
export { Suspender, type Suspendable } from './suspender.ts';
