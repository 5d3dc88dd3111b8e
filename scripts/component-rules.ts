// Every component starts the same way, and takes time, randomness and its configuration from its arguments. A test can therefore run
// several in one process, on a virtual clock. boundaries.ts applies these rules to each source file.
import { components } from '@naru/bundler';

/** The declaration that each of a component's entry files must contain. */
const entryFiles: Readonly<Record<string, string>> = {
  'server.ts': 'export async function start(',
  'flags.ts': 'export async function toOptions(',
  'program.ts': 'export const program: MainOptions<',
  'main.ts': 'runMain(',
};

/** The bundler, the CLI, the testing library and the testkit are not components. */
const exempt = /^(?:bundler|naru|testing|testing-core|explorer|testkit)\/|^component\/process\//u;

const processState = /(?<![.\w])process\.(?:argv|env|exit|on|once)\b/u;

/** `AbortSignal.timeout` and a socket's `setTimeout` are always I/O deadlines, and are allowed everywhere. */
const systemTimeOrRandomness =
  /\b(?:systemClock|systemEnvironment|Math\.random|randomUUID|Date\.now|performance\.now)\b|new Date\(\)|(?<![.\w])set(?:Timeout|Interval)\b/u;

/** The files that may use the system's time or randomness, by reason. Paths are `PACKAGE/PATH-IN-SRC`. */
const systemUsers: Readonly<Record<string, readonly string[]>> = {
  'the system clock itself': ['component/index.ts', 'component/time/clock.ts'],
  'defaults for optional arguments; components pass their own': [
    'client/controller.ts',
    'client/event-recorder.ts',
    'client/leader-elector.ts',
    'client/rest-client.ts',
    'client/shared-informer.ts',
    'component/http/upgrades.ts',
    'component/time/backoff.ts',
    'component/time/timeout.ts',
    'component/time/work-queue.ts',
    'etcd-client/client.ts',
    'kv-raft/store-server.ts',
  ],
  'deadlines and polling of real I/O': [
    'apiserver/server/proxy/upgrade-tunnels.ts',
    'apiserver/storage/object-store.ts',
    'client/connector.ts',
    'client/http2/http2-dispatcher.ts',
    'client/http2/http2-exchange.ts',
    'client/measured-dispatcher.ts',
    'component/http/join-sockets.ts',
    'component/http/name-lookup.ts',
    'component/http/shared-port.ts',
    'component/pki/tls.ts',
    'component/time/poll.ts',
    'etcd-client/endpoints.ts',
    'etcd-client/hang-detector.ts',
    'etcd-client/txn-batcher.ts',
    'etcd-client/watch-stream.ts',
    'ingress/native/native-proxy.ts',
    'ingress/native/proxy-process.ts',
    'kubelet/grpc/grpc-client.ts',
    'kubelet/kubelet.ts',
    'kubelet/log/log-changes.ts',
    'kubelet/log/log-reader.ts',
    'kubelet/streaming/spdy-remote-command.ts',
    'kubelet/streaming/stream-targets.ts',
    'kubelet/volume/calls/main.ts',
    'kv-raft/grpc/grpc-server.ts',
    'kv-raft/server.ts',
    'node/backups/volume-copy.ts',
    'node/run-program.ts',
  ],
  'measurements of real durations': ['apiserver/long-work/server-work.ts', 'kv-raft/wal/wal.ts'],
  'TLS peers check validity against the real date': ['apiserver/cert-dir.ts', 'kubelet/server/serving-certificate.ts'],
  'file times are real': ['node/backups/volume-changes.ts'],
  'names of temporary files': ['kv-raft/backup/store-state.ts', 'node/remove-tree.ts'],
  "a socket's method of that name": ['embedded/in-process-network.ts'],
  "a container's program": ['kubelet/hello/main.ts'],
};
const mayUseSystem: ReadonlySet<string> = new Set(Object.values(systemUsers).flat());

/** @param code the file's source without its comments */
export function checkComponentRules(path: string, code: string): string[] {
  const [, name = '', file = ''] = /^packages\/([^/]+)\/src\/(.+)$/u.exec(path) ?? [];
  const key = `${name}/${file}`;
  if (name === '' || exempt.test(key)) return [];
  const problems: string[] = [];
  const declaration = components.some((each) => each === name) ? entryFiles[file] : undefined;
  if (declaration !== undefined && !code.includes(declaration)) problems.push(`${path}: must contain "${declaration}"`);
  const [state] = /(?:^|\/)main\.ts$|^program\.ts$/u.test(file) ? [] : (processState.exec(code) ?? []);
  if (state !== undefined) problems.push(`${path}: only main.ts and program.ts may use ${state}`);
  const [system] = mayUseSystem.has(key) ? [] : (systemTimeOrRandomness.exec(code) ?? []);
  if (system !== undefined)
    problems.push(`${path}: use the Environment instead of ${system}, or list the file in scripts/component-rules.ts`);
  return problems;
}
