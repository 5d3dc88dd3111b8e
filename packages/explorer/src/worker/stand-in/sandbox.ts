import { existsSync, mkdirSync, mkdtempSync, realpathSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, posix, resolve } from 'node:path';
import { messageOf } from '@naru/component/message-of';
import type { ContainerLaunch, VolumeMountPoint } from '@naru/kubelet';
import { isWithin, removeTree } from '@naru/node';
import type { StandInProcess, StandInSpec } from '../../launcher.ts';
import { windowsVariable } from '../../windows-command.ts';
import { Namespaces } from './namespaces.ts';
import { isDirectory, realPathOf, type Bind } from './root-tree.ts';

const SERVICE_ACCOUNT_PATH = '/var/run/secrets/kubernetes.io/serviceaccount';

interface Launch extends ContainerLaunch {
  /** Replaces the contents of /etc/hosts. */
  readonly hostsFile: string | undefined;
  readonly workingDir: string | undefined;
}

/** Replaces each variable's value and each argument, or in `--flag=VALUE` the value. */
function mapValues(
  { args, env }: ContainerLaunch,
  map: (value: string) => string,
): Pick<ContainerLaunch, 'args' | 'env'> {
  const mapWord = (word: string): string => {
    const [flag = ''] = /^-[^=]*=/u.exec(word) ?? [];
    return flag + map(word.slice(flag.length));
  };
  return {
    args: args.map(mapWord),
    env: Object.fromEntries(Object.entries(env).map(([name, value]) => [name, mapWord(value)])),
  };
}

/** The files and the command line of a stand-in, in namespaces if the host has them. */
export class Sandbox implements AsyncDisposable {
  readonly namespaces: Namespaces | undefined;
  /** Why there are no namespaces. */
  readonly #reason: string;
  readonly #directory: string;

  private constructor(directory: string, namespaces: Namespaces | string) {
    this.#directory = directory;
    this.namespaces = typeof namespaces === 'string' ? undefined : namespaces;
    this.#reason = typeof namespaces === 'string' ? namespaces : '';
  }

  static async open(
    options: { readonly hostNetwork: boolean },
    removeAtExit: (path: string) => void,
  ): Promise<Sandbox> {
    const directory = realpathSync(mkdtempSync(join(tmpdir(), 'naru-pod-')));
    removeAtExit(directory);
    return new Sandbox(directory, await Namespaces.open({ ...options, directory }).catch(messageOf));
  }

  /** The directory in which this thread writes the volumes. */
  get volumes(): string {
    return this.#pathOf('');
  }

  async clearVolumes(): Promise<void> {
    await removeTree(this.volumes);
  }

  /** Call it before each start, when the volumes have been written. @param warn gets what the process will not find */
  async prepare(
    { command, cwd, env: given }: StandInSpec,
    { kubeconfig, ...container }: Launch & { readonly kubeconfig: string },
    warn: (warning: string) => void,
  ): Promise<StandInProcess> {
    const KUBECONFIG = join(this.#directory, 'kubeconfig');
    writeFileSync(KUBECONFIG, kubeconfig, { mode: 0o600 });
    for (const { volume, source, mountPath, isProjected } of container.mounts) {
      if (!existsSync(join(this.volumes, source))) mkdirSync(join(this.volumes, source), { recursive: true });
      if (!isProjected && volume.emptyDir === undefined)
        warn(
          `the operator finds an empty directory at ${mountPath}: the type of the volume ${volume.name} is not supported`,
        );
    }
    const launch = this.#withAbsolutePaths(container, warn);
    const { args, env, wrapper } =
      this.namespaces === undefined
        ? this.#withoutMounts(launch, warn)
        : {
            ...launch,
            wrapper: await this.namespaces.enter({
              ...this.#mountsOf(launch, { command, cwd }, warn),
              cwd,
              hostname: launch.hostname,
            }),
          };
    if (process.platform === 'win32') {
      const PATH = windowsVariable({ ...process.env, ...given }, 'PATH');
      return { command: [...command, ...args], env: { ...env, PATH, KUBECONFIG } };
    }
    // The container's PATH names directories of its image.
    const PATH = given?.['PATH'] ?? [process.env['PATH'], env['PATH']].filter(Boolean).join(':');
    // A shell drops the variables whose names are not identifiers.
    const unusual = Object.entries(env).flatMap(([name, value]) =>
      /^[a-z_]\w*$/iu.test(name) ? [] : `${name}=${value}`,
    );
    return {
      command: [...wrapper, ...(unusual.length > 0 ? ['/usr/bin/env', '--', ...unusual] : []), ...command, ...args],
      env: { ...env, PATH, KUBECONFIG },
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.namespaces?.[Symbol.asyncDispose]();
    await removeTree(this.#directory);
  }

  #pathOf(source: string): string {
    return join(this.#directory, 'volumes', source);
  }

  /** Where a path of the container is on the host. Undefined if it is in no volume. */
  #copyOf(path: string, mounts: Launch['mounts']): string | undefined {
    const [mount] = mounts
      .filter(({ mountPath }) => isWithin(path, mountPath))
      .toSorted((a, b) => b.mountPath.length - a.mountPath.length);
    return mount && this.#pathOf(mount.source) + path.slice(mount.mountPath.length);
  }

  /** The command starts in the caller's directory, on which its own words rely, so relative paths into volumes become absolute. */
  #withAbsolutePaths(launch: Launch, warn: (warning: string) => void): Launch {
    const { mounts, workingDir = '/' } = launch;
    const absolute = mapValues(launch, (value) => {
      const path = posix.resolve('/', workingDir, value);
      const copy = value.startsWith('/') ? undefined : this.#copyOf(path, mounts);
      // A plain word may be a subcommand that happens to be the name of a mounted directory.
      const isPath = copy !== undefined && existsSync(copy) && (value.includes('/') || isDirectory(copy) === false);
      return isPath ? path : value;
    });
    if (
      launch.workingDir !== undefined &&
      workingDir !== '/' &&
      mounts.some(({ mountPath }) => isWithin(mountPath, workingDir))
    )
      warn(
        `the operator does not start in its workingDir ${workingDir}; it finds a volume there by a relative path only if an argument or a variable names the file`,
      );
    return { ...launch, ...absolute };
  }

  /** No volume may hide the files that the command needs. */
  #mountsOf(
    { mounts, hostsFile }: Launch,
    { command: [program = ''], cwd }: Pick<StandInSpec, 'command' | 'cwd'>,
    warn: (warning: string) => void,
  ): { readonly binds: readonly Bind[]; readonly privateDirectories: readonly string[] } {
    const needed = [cwd, resolve(cwd, program), this.#directory].map(realPathOf);
    const binds: Bind[] = [];
    const privateDirectories: string[] = [];
    for (const { volume, source, mountPath, isProjected, isReadOnly } of mounts) {
      const target = realPathOf(mountPath);
      const hidden = needed.find((each) => isWithin(each, target));
      if (hidden === undefined) binds.push({ source: this.#pathOf(source), target, isReadOnly });
      else if (!isProjected) privateDirectories.push(target);
      else warn(`the operator will not find the volume ${volume.name} at ${mountPath}, where it would hide ${hidden}`);
    }
    if (hostsFile !== undefined) {
      const source = join(this.#directory, 'hosts');
      writeFileSync(source, hostsFile);
      binds.push({ source, target: realPathOf('/etc/hosts'), isReadOnly: true });
    }
    return { binds, privateDirectories };
  }

  /** Arguments and variables that name a path in a volume get the path of its copy. */
  #withoutMounts(
    launch: ContainerLaunch,
    warn: (warning: string) => void,
  ): { readonly wrapper: readonly string[]; readonly args: readonly string[]; readonly env: StandInProcess['env'] } {
    const { mounts } = launch;
    const { args, env } = mapValues(launch, (value) => (value.startsWith('/') && this.#copyOf(value, mounts)) || value);
    const describe = ({ mountPath, volume }: VolumeMountPoint): string =>
      mountPath === SERVICE_ACCOUNT_PATH
        ? `${mountPath} (in-cluster configuration, and the namespace file that leader election reads by default)`
        : `${mountPath} (the volume ${volume.name})`;
    if (mounts.length > 0)
      warn(
        `the operator must use KUBECONFIG, and will not find ${mounts.map(describe).join(', ')}. Arguments and variables that name such a path get that of a copy. No mount namespace is available: ${this.#reason}`,
      );
    // With this flag of kubebuilder's manifests, controller-runtime exits unless it finds the namespace file.
    const hasNamespace = args.some((each) => each.startsWith('--leader-elect') && each.includes('namespace'));
    const kept = hasNamespace ? args : args.filter((each) => !/^--leader-elect(?:=true)?$/u.test(each));
    if (kept.length < args.length)
      warn("the operator runs without its container's --leader-elect, since it would not find the namespace file");
    return {
      wrapper: [],
      args: kept,
      env: {
        ...env,
        // Many clients prefer the in-cluster configuration if these are set.
        KUBERNETES_SERVICE_HOST: undefined,
        KUBERNETES_SERVICE_PORT: undefined,
      },
    };
  }
}
