/** Keeps the pods of some claims from writing while their volumes are copied: by their hooks, or else by a pause. */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { allContainers, attempt, claimReferencesOf, namespaceOf, type Pod, type Stored } from '@naru/api';
import type { Clock } from '@naru/component';
import type { SessionCalls } from '@naru/node/backups';
import { isRunning, newestContainer, type RuntimePod } from '../plan/runtime-pod.ts';
import type { RuntimeService } from '../runtime-service.ts';
import { hooksOf, runHook, type Hook } from './backup-hooks.ts';
import { pauseProcesses, resumeProcesses, type Pause } from './pause-processes.ts';

interface ActivePod {
  readonly pod: Stored<Pod>;
  readonly lastRead: RuntimePod;
}

export interface HoldOptions {
  /** Records what a new kubelet must undo. */
  readonly dir: string;
  readonly pods: () => readonly ActivePod[];
  readonly runtime: Pick<RuntimeService, 'execSync' | 'containerPid'>;
  readonly cgroupOf: (pod: Stored<Pod>) => string;
  readonly suspendProbes: (podUid: string) => Disposable;
  readonly clock: Clock;
}

/** A pod's references to these claims, which are written NAMESPACE/NAME. */
export const referencesTo = (claims: readonly string[], pod: Pod): ReturnType<typeof claimReferencesOf> =>
  claimReferencesOf(pod).filter(({ claimName }) => claims.includes(`${namespaceOf(pod)}/${claimName}`));

function mayWrite(claims: readonly string[], pod: Stored<Pod>): boolean {
  const mounts = allContainers(pod.spec).flatMap(({ volumeMounts = [] }) => volumeMounts);
  return referencesTo(claims, pod).some(
    ({ volume }) =>
      volume.persistentVolumeClaim?.readOnly !== true &&
      mounts.some(({ name, readOnly }) => name === volume.name && readOnly !== true),
  );
}

const recordsIn = (dir: string, suffix: string): readonly string[] =>
  (attempt(() => readdirSync(dir)) ?? []).filter((name) => name.endsWith(suffix)).map((name) => join(dir, name));

/** Ends the pauses of a kubelet that was killed. */
export async function resumePods(dir: string): Promise<void> {
  // The guard of a pause may be deleting its script just now.
  for (const script of recordsIn(dir, '.sh')) await resumeProcesses(script).catch(() => undefined);
}

/** Runs the post-backup hooks that such a kubelet has left. */
export async function runLeftHooks({ dir, runtime }: Pick<HoldOptions, 'dir' | 'runtime'>): Promise<void> {
  for (const file of recordsIn(dir, '.json')) {
    const hooks = attempt(() => JSON.parse(readFileSync(file, 'utf8')) as readonly Hook[]) ?? [];
    for (const hook of hooks) await runHook({ ...hook, mayFail: true }, runtime);
    rmSync(file, { force: true });
  }
}

export class PodHold implements Pick<SessionCalls, 'runHooks' | 'pause' | 'release'> {
  readonly #options: HoldOptions;
  readonly #record: string;
  readonly #hooked = new Set<string>();
  readonly #postHooks: Hook[] = [];
  #claims: readonly string[] = [];
  #preHooks = Promise.resolve();
  #pause: (Pick<Pause, 'end'> & { readonly result: ReturnType<SessionCalls['release']> }) | undefined;

  constructor(id: string, options: HoldOptions) {
    this.#options = options;
    this.#record = join(options.dir, id);
  }

  async runHooks({ claims }: { readonly claims: readonly string[] }): ReturnType<SessionCalls['runHooks']> {
    this.#claims = claims;
    await (this.#preHooks = this.#runPreHooks());
    return { hooked: this.#hooked.size, others: this.#others().length };
  }

  async #runPreHooks(): Promise<void> {
    mkdirSync(this.#options.dir, { recursive: true, mode: 0o700 });
    for (const { pod, lastRead } of this.#users()) {
      const { pre, post } = hooksOf(pod, (name) => [newestContainer(lastRead, name)].find(isRunning)?.id);
      if (post !== undefined) {
        this.#postHooks.push(post);
        writeFileSync(`${this.#record}.json`, JSON.stringify(this.#postHooks));
      }
      if (pre !== undefined && (await runHook(pre, this.#options.runtime))) this.#hooked.add(pod.metadata.uid);
    }
  }

  async pause({ limitMs }: { readonly limitMs: number }): Promise<void> {
    const { runtime, cgroupOf, suspendProbes, clock } = this.#options;
    const others = this.#others();
    if (others.length === 0 || this.#pause !== undefined) return;
    const processes = others.map(({ pod, lastRead }) => {
      const pidOf = async ({ id }: { readonly id: string }) => (await runtime.containerPid?.(id)) ?? [];
      const pids = async () => (await Promise.all(lastRead.containers.filter(isRunning).map(pidOf))).flat();
      return { cgroup: cgroupOf(pod), pids };
    });
    const startMs = clock.monotonic();
    const { started, ended, end } = pauseProcesses(processes, `${this.#record}.sh`, limitMs);
    const probes = new DisposableStack();
    for (const { pod } of others) probes.use(suspendProbes(pod.metadata.uid));
    const result = ended
      .catch(() => true)
      .then((hasExpired) => ({ hasExpired, pausedMs: clock.monotonic() - startMs }))
      .finally(() => probes.dispose());
    this.#pause = { end, result };
    await started;
  }

  /** It may be called again. */
  async release(): ReturnType<SessionCalls['release']> {
    this.#pause?.end();
    const result = (await this.#pause?.result) ?? { pausedMs: 0, hasExpired: false };
    await this.#preHooks.catch(() => undefined);
    const hooks = this.#postHooks.splice(0);
    const outcomes = await Promise.allSettled(hooks.map(async (hook) => await runHook(hook, this.#options.runtime)));
    if (hooks.length > 0) rmSync(`${this.#record}.json`, { force: true });
    for (const each of outcomes) if (each.status === 'rejected') throw each.reason;
    return result;
  }

  #users(): readonly ActivePod[] {
    return this.#options
      .pods()
      .filter(({ pod, lastRead }) => lastRead.containers.some(isRunning) && referencesTo(this.#claims, pod).length > 0);
  }

  #others(): readonly ActivePod[] {
    return this.#users().filter(({ pod }) => !this.#hooked.has(pod.metadata.uid) && mayWrite(this.#claims, pod));
  }
}
