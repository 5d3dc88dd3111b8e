/** What `--runtime docker` needs from the Docker engine. */
import { DockerCli } from './docker-cli.ts';

/** The fields of `docker info` that naru reads. */
export interface EngineInfo {
  readonly OSType?: string;
  readonly OperatingSystem?: string;
  readonly SecurityOptions?: readonly string[] | null;
  /** Some versions of the CLI report an unreachable engine here, and exit with status 0. */
  readonly ServerErrors?: readonly string[];
}

interface Options {
  /** The limit for each `docker` command. */
  readonly timeoutMs?: number;
}

const LOCAL_ENDPOINT = /^(?:unix:|npipe:|tcp:\/\/(?:localhost|127\.[\d.]+|\[::1\])(?::\d+)?$)/u;
const PODMAN = 'docker is Podman, which cannot run the cluster: use --runtime containerd, or install Docker';

/** @throws Error with Docker's message if the engine does not answer */
export async function readEngineInfo(docker: DockerCli, options: Options = {}): Promise<EngineInfo> {
  const info = JSON.parse(await docker.output(['info', '--format', '{{json .}}'], options)) as EngineInfo;
  if (info.ServerErrors !== undefined) throw new Error(info.ServerErrors.join('; '));
  return info;
}

function describeFailure({ message, cause }: Error): string {
  if ((cause as NodeJS.ErrnoException | undefined)?.code === 'ENOENT')
    return 'docker is not installed: see https://docs.docker.com/get-started/get-docker/';
  if (/permission denied/iu.test(message))
    return "no access to the Docker engine's socket: run `sudo usermod -aG docker $USER`, and log in again";
  const start = process.platform === 'linux' ? 'run `sudo systemctl start docker`' : 'start Docker Desktop';
  return `the Docker engine does not answer: ${start} (${message.split('\n')[0]})`;
}

/** Lists every requirement of `--runtime docker` that this host does not meet, with remedies. */
export async function missingForDocker(env: NodeJS.ProcessEnv, options: Options = {}): Promise<readonly string[]> {
  const docker = new DockerCli(env);
  // Podman's own command has neither field.
  const field = async (name: string, ...command: readonly string[]): Promise<string> =>
    (await docker.output([...command, '--format', `{{${name}}}`], options).catch(() => '')).trim();
  // This reads DOCKER_HOST or the current context, and does not contact the engine.
  const endpoint = await field('.Endpoints.docker.Host', 'context', 'inspect');
  if (endpoint.includes('://') && !LOCAL_ENDPOINT.test(endpoint))
    return [
      `the Docker engine at ${endpoint} is on another machine, where this one cannot reach the cluster's ports: ` +
        'run naru there, or unset DOCKER_HOST and run `docker context use default`',
    ];
  let info: EngineInfo;
  try {
    info = await readEngineInfo(docker, options);
  } catch (error) {
    return [describeFailure(error as Error)];
  }
  // Docker's command may also talk to Podman's socket.
  if (info.OSType === undefined || (await field('.Server.Components', 'version')).includes('Podman')) return [PODMAN];
  if (info.OSType === 'windows')
    return ['the Docker engine runs Windows containers: switch Docker Desktop to Linux containers'];
  const has = (option: string): boolean => info.SecurityOptions?.includes(`name=${option}`) === true;
  if (has('rootless') || has('userns'))
    return ['the Docker engine is rootless or uses userns-remap: use --runtime containerd, which needs no root either'];
  return [];
}
