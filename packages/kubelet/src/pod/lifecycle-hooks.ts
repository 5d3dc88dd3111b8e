import { namespaceOf, type Container } from '@naru/api';
import type { EventRecorder } from '@naru/client';
import { formatHostPort, kubernetesRelease, messageOf, type Clock } from '@naru/component';
import { goMessageOf } from '../errors.ts';
import { HttpProber, NOT_TLS, readSome, type HttpTarget } from '../probe/http-probe.ts';
import { httpTarget, type ProbeTarget } from '../probe/prober.ts';
import type { RuntimeService } from '../runtime-service.ts';

type LifecycleHandler = NonNullable<NonNullable<Container['lifecycle']>['postStart']>;

const HTTP_HOOK_TIMEOUT_MS = 600_000;
/** How much of a command's output goes into the error, and so into the pod's status. */
const OUTPUT_BYTES_MAX = 1024;

export type Hooks = Pick<LifecycleHooks, 'run'>;

/** Runs postStart and preStop handlers. */
export class LifecycleHooks implements AsyncDisposable {
  readonly #runtime: RuntimeService;
  readonly #clock: Clock;
  readonly #recorder: Pick<EventRecorder, 'event'> | undefined;
  readonly #mayExecIn: (image: string) => boolean;
  readonly #http: HttpProber;

  constructor(options: {
    readonly runtime: RuntimeService;
    readonly clock: Clock;
    readonly recorder?: Pick<EventRecorder, 'event'>;
    /** Whether exec handlers run for an image. An adopted container may have one that this kubelet would not start. Default: yes. */
    readonly mayExecIn?: ((image: string) => boolean) | undefined;
  }) {
    this.#mayExecIn = options.mayExecIn ?? (() => true);
    this.#recorder = options.recorder;
    this.#runtime = options.runtime;
    this.#clock = options.clock;
    this.#http = new HttpProber({ userAgent: `kube-lifecycle/${kubernetesRelease.major}.${kubernetesRelease.minor}` });
  }

  /** Runs an exec, httpGet or sleep handler. @throws Error with upstream's message if the handler fails */
  async run(
    handler: LifecycleHandler,
    target: ProbeTarget,
    options: { readonly timeoutMs?: number; readonly signal?: AbortSignal } = {},
  ): Promise<void> {
    const { exec, httpGet, sleep } = handler;
    const { pod, container, containerId } = target;
    const failure = (hook: string, error: unknown, suffix = ''): Error => {
      const of = `Container "${container.name}" in Pod "${pod.metadata.name}_${namespaceOf(pod)}(${pod.metadata.uid})"`;
      return new Error(`${hook} for ${of} failed - error: ${goMessageOf(error)}${suffix}`);
    };
    if (exec !== undefined) {
      const { command = [] } = exec;
      const timeoutSeconds = (options.timeoutMs ?? 0) / 1000;
      let output = '';
      try {
        if (!this.#mayExecIn(container.image ?? '')) throw new Error(`--host-images does not list ${container.image}`);
        const { exitCode, stdout, stderr } = await this.#runtime.execSync(containerId, command, { timeoutSeconds });
        output = Buffer.concat([stdout, stderr]).toString('utf8', 0, OUTPUT_BYTES_MAX);
        const errors = Buffer.from(stderr).toString('utf8', 0, OUTPUT_BYTES_MAX);
        if (exitCode !== 0) throw new Error(`command '${command.join(' ')}' exited with ${exitCode}: ${errors}`);
      } catch (error) {
        throw failure(`Exec lifecycle hook ([${command.join(' ')}])`, error, `, message: ${JSON.stringify(output)}`);
      }
    } else if (httpGet !== undefined) {
      try {
        await this.#get(pod, httpTarget(httpGet, target), options.timeoutMs ?? HTTP_HOOK_TIMEOUT_MS);
      } catch (error) {
        throw failure(`HTTP lifecycle hook (${httpGet.path ?? ''})`, error);
      }
    } else if (sleep !== undefined) {
      const ms = Math.min(sleep.seconds * 1000, options.timeoutMs ?? Infinity);
      await this.#clock.sleep(ms, options.signal === undefined ? {} : { signal: options.signal });
    } else throw new Error('Cannot run handler: invalid handler: tcpSocket is not supported');
  }

  /** As upstream, any response is a success, and a server without TLS is asked again over HTTP, without credentials. */
  async #get(pod: ProbeTarget['pod'], target: HttpTarget, timeoutMs: number): Promise<void> {
    const discard: typeof readSome = async (body) => await readSome(body).catch(() => '');
    try {
      await this.#http.get(target, timeoutMs, discard);
    } catch (error) {
      if (!messageOf(error).endsWith(NOT_TLS)) throw error;
      const headers = target.headers.filter(({ name }) => name.toLowerCase() !== 'authorization');
      const retry = await this.#http
        .get({ ...target, scheme: 'http', headers }, timeoutMs, discard)
        .catch(() => undefined);
      if (retry === undefined) throw error;
      const message = `request to HTTPS lifecycle hook ${formatHostPort(target)} got HTTP response, retry with HTTP succeeded`;
      this.#recorder?.event(pod, { type: 'Warning', reason: 'LifecycleHTTPFallback', message });
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#http[Symbol.asyncDispose]();
  }
}
