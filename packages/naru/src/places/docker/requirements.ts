import { DockerCli } from '../../host/docker-cli.ts';

/** The fields of `docker info` that naru reads. */
export interface EngineInfo {
  readonly OSType?: string;
  readonly OperatingSystem?: string;
  readonly SecurityOptions?: readonly string[] | null;
  /** Some versions of the CLI report an unreachable engine here, and exit with status 0. */
  readonly ServerErrors?: readonly string[];
}

/** @throws Error with Docker's message if the engine does not answer */
export async function readEngineInfo(docker: DockerCli): Promise<EngineInfo> {
  const info = JSON.parse(await docker.output(['info', '--format', '{{json .}}'])) as EngineInfo;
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
export async function missingForDocker(env: NodeJS.ProcessEnv): Promise<readonly string[]> {
  let info: EngineInfo;
  try {
    info = await readEngineInfo(new DockerCli(env));
  } catch (error) {
    return [describeFailure(error as Error)];
  }
  if (info.OSType === 'windows')
    return ['the Docker engine runs Windows containers: switch Docker Desktop to Linux containers'];
  const has = (option: string): boolean => info.SecurityOptions?.includes(`name=${option}`) === true;
  if (has('rootless') || has('userns'))
    return ['the Docker engine is rootless or uses userns-remap: use --runtime containerd, which needs no root either'];
  return [];
}
