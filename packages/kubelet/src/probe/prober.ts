import type { Container, Pod, Probe, Stored } from '@naru/api';
import { kubernetesRelease } from '@naru/component';
import { goMessageOf, RuntimeError } from '../errors.ts';
import { formatSeconds } from '../plan/crash-loop-backoff.ts';
import { expand } from '../plan/expansion.ts';
import type { RuntimeService } from '../runtime-service.ts';
import { probeGrpc } from './grpc-probe.ts';
import { HttpProber, OUTPUT_BYTES_MAX, type HttpTarget, type ProbeAnswer } from './http-probe.ts';
import { probeTcp } from './tcp-probe.ts';

/** The number of attempts before a probe that cannot be run counts as an error, as upstream. */
const TRIES_MAX = 3;

/** The User-Agent of HTTP and gRPC probes. */
export const probeUserAgent = `kube-probe/${kubernetesRelease.major}.${kubernetesRelease.minor}`;

export interface ProbeTarget {
  readonly pod: Stored<Pod>;
  readonly container: Container;
  readonly containerId: string;
  readonly podIP: string;
}

/** A probe's outcome. `error` means that the probe could not be run, and counts as neither success nor failure. */
export interface Probed {
  readonly result: ProbeAnswer['result'] | 'error';
  readonly output: string;
}

type HttpGet = NonNullable<Probe['httpGet']>;

/** Resolves a port number, or the name of one of the container's ports. */
export function resolvePort(port: number | string | object, container: Container): number {
  const number = Number(port);
  if (Number.isInteger(number) && number > 0 && number < 65_536) return number;
  const named = container.ports?.find(({ name }) => name === port)?.containerPort;
  if (named === undefined) throw new Error(`strconv.Atoi: parsing ${JSON.stringify(port)}: invalid syntax`);
  return named;
}

export function httpTarget(action: HttpGet, target: Pick<ProbeTarget, 'container' | 'podIP'>): HttpTarget {
  const { host, path = '/', port, scheme, httpHeaders = [] } = action;
  return {
    scheme: scheme?.toUpperCase() === 'HTTPS' ? 'https' : 'http',
    host: host === undefined || host === '' ? target.podIP : host,
    port: resolvePort(port, target.container),
    path,
    headers: httpHeaders,
  };
}

/** Runs a single exec, HTTP, TCP or gRPC probe. */
export class Prober implements AsyncDisposable {
  readonly #runtime: Pick<RuntimeService, 'execSync'>;
  readonly #http: HttpProber;
  readonly #userAgent: string;

  constructor(options: { readonly runtime: Pick<RuntimeService, 'execSync'>; readonly userAgent: string }) {
    this.#runtime = options.runtime;
    this.#userAgent = options.userAgent;
    this.#http = new HttpProber({ userAgent: options.userAgent });
  }

  async probe(probe: Probe, target: ProbeTarget, timeoutMs: number): Promise<Probed> {
    let output = '';
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      try {
        return await this.#run(probe, target, timeoutMs);
      } catch (error) {
        output = goMessageOf(error);
      }
    }
    return { result: 'error', output };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#http[Symbol.asyncDispose]();
  }

  async #run(probe: Probe, target: ProbeTarget, timeoutMs: number): Promise<ProbeAnswer> {
    const { exec, httpGet, tcpSocket, grpc } = probe;
    const { container, podIP } = target;
    if (exec !== undefined) return await this.#exec(exec.command ?? [], target, timeoutMs);
    if (httpGet !== undefined) return await this.#http.probe(httpTarget(httpGet, target), timeoutMs);
    if (tcpSocket !== undefined) {
      const host = tcpSocket.host === undefined || tcpSocket.host === '' ? podIP : tcpSocket.host;
      return await probeTcp(host, resolvePort(tcpSocket.port, container), timeoutMs);
    }
    if (grpc !== undefined)
      return await probeGrpc(
        { host: podIP, port: grpc.port, service: grpc.service ?? '', userAgent: this.#userAgent },
        timeoutMs,
      );
    throw new Error('missing probe handler');
  }

  async #exec(
    words: readonly string[],
    { container, containerId }: ProbeTarget,
    timeoutMs: number,
  ): Promise<ProbeAnswer> {
    // As upstream, only the literal values in the spec are expanded.
    const values = new Map(container.env?.map(({ name, value = '' }) => [name, value]));
    const command = words.map((word) => expand(word, (name) => values.get(name)));
    try {
      const answer = await this.#runtime.execSync(containerId, command, { timeoutSeconds: timeoutMs / 1000 });
      const output = Buffer.concat([answer.stdout, answer.stderr]).toString('utf8', 0, OUTPUT_BYTES_MAX);
      return { result: answer.exitCode === 0 ? 'success' : 'failure', output };
    } catch (error) {
      if (!(error instanceof RuntimeError)) throw error;
      if (error.code === 'deadline-exceeded') {
        const output = `command timed out: ${JSON.stringify(command.join(' '))} timed out after ${formatSeconds(timeoutMs)}`;
        return { result: 'failure', output };
      }
      if (error.code === 'start-failed') return { result: 'failure', output: error.message };
      throw error;
    }
  }
}
