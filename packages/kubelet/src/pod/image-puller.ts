import { formatGoDuration, imageReferenceProblem, namespaceOf, type Pod, type Secret, type Stored } from '@naru/api';
import { concurrencyLimit, messageOf, type Clock, type ConcurrencyLimit } from '@naru/component';
import { StartError } from '../errors.ts';
import { CrashLoopBackoff } from '../plan/crash-loop-backoff.ts';
import { specOf } from '../plan/pod-spec.ts';
import { registryCredentials, type PullCredential } from '../plan/registry-credentials.ts';
import type { Image, PodSandboxConfig } from '../runtime-service.ts';
import type { ObjectCache } from '../object-cache.ts';
import { ImagePullRecords, type RecordedImages } from './image-pull-records.ts';
import type { EmitEvent } from './pod-events.ts';

/** Go's errors for a host that cannot be resolved or reached. A host that refuses the connection was reached. */
const UNREACHABLE = /dial tcp: lookup |network is unreachable|no route to host|i\/o timeout/u;

interface ImagePullerOptions {
  readonly images: RecordedImages;
  /** Where pulls are recorded; undefined if the runtime stores no images. */
  readonly rootDir: string | undefined;
  readonly objects: Pick<ObjectCache, 'secret'>;
  /** The number of pulls that run at once. Default: 1. */
  readonly maxParallel?: number | undefined;
  /** Added to the error of a pull whose registry is unreachable. */
  readonly unreachableAdvice?: string | undefined;
  readonly clock: Clock;
}

/** An image reference from a container or an image volume. */
interface WantedImage {
  readonly name: string;
  /** The pull policy: Always, IfNotPresent or Never. */
  readonly policy: string | undefined;
  /** Runtimes select signature policies and handlers by it. */
  readonly sandboxConfig?: PodSandboxConfig;
}

/** Pulls images for containers and volumes according to their pull policies (upstream's image manager). */
export class ImagePuller {
  readonly #options: ImagePullerOptions;
  readonly #records: ImagePullRecords | undefined;
  readonly #backoff = new CrashLoopBackoff();
  readonly #failures = new Map<string, { readonly at: number; readonly error: StartError }>();
  readonly #limit: ConcurrencyLimit;

  constructor(options: ImagePullerOptions) {
    this.#options = options;
    this.#limit = concurrencyLimit(options.maxParallel ?? 1);
    this.#records = options.rootDir === undefined ? undefined : new ImagePullRecords(options.images, options.rootDir);
  }

  /** @throws StartError with the waiting reason of the container */
  async ensure(pod: Stored<Pod>, wanted: WantedImage, emit: EmitEvent): Promise<Image> {
    const { name, policy } = wanted;
    const { images } = this.#options;
    const quoted = JSON.stringify(name);
    const problem = imageReferenceProblem(name);
    if (problem !== undefined) {
      const message = `Failed to apply default image tag ${quoted}: couldn't parse image name ${quoted}: ${problem}`;
      emit({ type: 'Warning', reason: 'InspectFailed', message });
      throw new StartError('InvalidImageName', message);
    }
    const present = await images.imageStatus(name);
    // A malformed Secret grants nothing. The pull then reports it.
    const credentials = async (): Promise<readonly PullCredential[]> =>
      await this.#credentialsOf(pod, name).catch(() => []);
    if (
      present !== undefined &&
      policy !== 'Always' &&
      (await this.#records?.allows({ name, id: present.id }, credentials)) !== false
    ) {
      emit({
        type: 'Normal',
        reason: 'Pulled',
        message: `Container image ${quoted} already present on machine and can be accessed by the pod`,
      });
      return present;
    }
    if (policy === 'Never') {
      const message = `Container image ${quoted} is not present with pull policy of Never`;
      emit({ type: 'Warning', reason: 'ErrImageNeverPull', message });
      throw new StartError('ErrImageNeverPull', message);
    }
    this.#checkBackoff(pod, name, emit);
    const pulled = await this.#pull(pod, wanted, emit);
    if (pulled === undefined) throw new StartError('ErrImagePull', `image ${quoted} not found after it was pulled`);
    return pulled;
  }

  /** Records an event if any of the pod's pull secrets cannot be read. Call it after a failure, since a pull may not need them. */
  async reportMissingSecrets(pod: Stored<Pod>, emit: EmitEvent): Promise<void> {
    const { missing } = await this.#pullSecrets(pod);
    if (missing.length === 0) return;
    const message = `Unable to retrieve some image pull secrets (${missing.join(', ')}); attempting to pull the image may not succeed.`;
    emit({ type: 'Warning', reason: 'FailedToRetrieveImagePullSecret', message });
  }

  /** Clears a pod's pull failures and backoff. */
  forget(podUid: string): void {
    this.#backoff.forget(`${podUid}/`);
    for (const key of this.#failures.keys()) if (key.startsWith(`${podUid}/`)) this.#failures.delete(key);
  }

  #checkBackoff(pod: Stored<Pod>, name: string, emit: EmitEvent): void {
    const key = `${pod.metadata.uid}/${name}`;
    const failure = this.#failures.get(key);
    if (failure === undefined) return;
    if (this.#backoff.check(key, failure.at, this.#options.clock.now()) === undefined) return;
    const quoted = JSON.stringify(name);
    const message = `Back-off pulling image ${quoted}`;
    emit({ type: 'Normal', reason: 'BackOff', message });
    const { reason, message: why } = failure.error;
    throw new StartError('ImagePullBackOff', `${message}: ${reason}: ${why}`);
  }

  async #pull(pod: Stored<Pod>, wanted: WantedImage, emit: EmitEvent): Promise<Image | undefined> {
    const { name } = wanted;
    const { images, clock, unreachableAdvice } = this.#options;
    const key = `${pod.metadata.uid}/${name}`;
    const quoted = JSON.stringify(name);
    emit({ type: 'Normal', reason: 'Pulling', message: `Pulling image ${quoted}` });
    const asked = clock.monotonic();
    const pull = this.#limit(async () => {
      const began = clock.monotonic();
      const credentials = await this.#credentialsOf(pod, name);
      const attempt = async (): Promise<PullCredential | undefined> => await this.#tryCredentials(wanted, credentials);
      await (this.#records?.record(name, attempt) ?? attempt());
      return began;
    });
    try {
      const began = await pull;
      const now = clock.monotonic();
      const pulled = await images.imageStatus(name);
      const took = `${formatGoDuration(now - began)} (${formatGoDuration(now - asked)} including waiting)`;
      const message = `Successfully pulled image ${quoted} in ${took}. Image size: ${pulled?.sizeBytes ?? 0} bytes.`;
      emit({ type: 'Normal', reason: 'Pulled', message });
      this.#failures.delete(key);
      return pulled;
    } catch (error) {
      const text = messageOf(error);
      const message =
        unreachableAdvice !== undefined && UNREACHABLE.test(text) ? `${text}. ${unreachableAdvice}` : text;
      const failure = new StartError(error instanceof StartError ? error.reason : 'ErrImagePull', message, {
        cause: error,
      });
      emit({ type: 'Warning', reason: 'Failed', message: `Failed to pull image ${quoted}: ${failure.message}` });
      this.#backoff.next(key, this.#failures.get(key)?.at ?? clock.now(), clock.now());
      this.#failures.set(key, { at: clock.now(), error: failure });
      throw failure;
    }
  }

  async #credentialsOf(pod: Stored<Pod>, name: string): Promise<readonly PullCredential[]> {
    return registryCredentials(name, (await this.#pullSecrets(pod)).found);
  }

  async #pullSecrets(
    pod: Stored<Pod>,
  ): Promise<{ readonly found: readonly Secret[]; readonly missing: readonly string[] }> {
    const reference = { namespace: namespaceOf(pod), uid: pod.metadata.uid };
    const found: Secret[] = [];
    const missing: string[] = [];
    for (const { name = '' } of specOf(pod).imagePullSecrets ?? []) {
      // The API accepts an empty name, which Helm charts often produce.
      if (name === '') continue;
      const secret = await this.#options.objects.secret(reference, name).catch(() => undefined);
      if (secret === undefined) missing.push(name);
      else found.push(secret);
    }
    return { found, missing };
  }

  /** Pulls with each credential until one succeeds, and returns that one. Without credentials, the pull is anonymous. */
  async #tryCredentials(
    { name, sandboxConfig }: WantedImage,
    credentials: readonly PullCredential[],
  ): Promise<PullCredential | undefined> {
    let failure: unknown;
    for (const credential of credentials.length === 0 ? [undefined] : credentials) {
      try {
        await this.#options.images.pullImage(name, credential?.auth, sandboxConfig);
        return credential;
      } catch (error) {
        failure = error;
      }
    }
    throw failure;
  }
}
