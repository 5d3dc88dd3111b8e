/** The behavior of cri-dockerd 0.4 that differs from containerd's. */
import { GrpcStatusError, RuntimeError } from '../../../packages/kubelet/src/errors.ts';
import { ConvertedLogs, type CreateRequest } from './converted-logs.ts';
import { UNIMPLEMENTED, type Forward, type Personality } from './cri-proxy.ts';

/** The network setup fails for a pod with this annotation. */
export const FAILING_NETWORK = 'naru.test/failing-network';
/** Go's zero time in nanoseconds, which overflows. */
const ZERO_TIME = '-6795364578871345152';
/** A container that is removed right after every listing. */
const VANISHED = 'f'.repeat(64);

interface ListRequest {
  readonly filter: { readonly id: string; readonly labelSelector: Readonly<Record<string, string>> } | null;
}

interface Status {
  readonly status: { readonly conditions: readonly { readonly type: string }[] };
}

export function criDockerd(forward: Forward, logDir: string): Personality {
  const logs = new ConvertedLogs(forward, logDir, {
    isLink: true,
    line: ({ time, stream, tag, text }) => JSON.stringify({ log: tag === 'F' ? `${text}\n` : text, stream, time }),
  });
  let hasPodCIDR = false;
  const streaming = (method: string) => async (request: object) => {
    const { port, pathname } = new URL((await forward<{ url: string }>(method, request)).url);
    return { url: `//[::]:${port}${pathname}` };
  };
  /** containerd ignores an unknown ID in these calls, but Docker does not. */
  const ofExisting = (method: string, status: string) => async (request: object) => {
    await forward(status, request);
    return await forward(method, request);
  };
  return {
    [Symbol.dispose]: () => logs[Symbol.dispose](),
    restart: () => void (hasPodCIDR = false),
    translateError: (error) =>
      error instanceof RuntimeError && error.code === 'not-found' && /container|sandbox/u.test(error.message)
        ? new Error('Error response from daemon: No such container: ID')
        : error,
    handlers: {
      Version: async () => ({ runtimeName: 'docker', runtimeVersion: '26.1.0', runtimeApiVersion: 'v1' }),
      RuntimeConfig: async () => ({ linux: { cgroupDriver: 'CGROUPFS' } }),
      async UpdateRuntimeConfig() {
        hasPodCIDR = true;
        return {};
      },
      async Status() {
        const { conditions } = (await forward<Status>('Status', {})).status;
        const missing = { type: 'NetworkReady', status: false, message: 'no PodCIDR set' };
        const own = conditions.map((each) => (each.type === missing.type && !hasPodCIDR ? missing : each));
        return { status: { conditions: own } };
      },
      async GetContainerEvents() {
        throw new GrpcStatusError(UNIMPLEMENTED, 'unimplemented', 'method GetContainerEvents not implemented');
      },
      async RunPodSandbox(request: { readonly config: { readonly annotations: object } }) {
        const answer = await forward('RunPodSandbox', request);
        if (!(FAILING_NETWORK in request.config.annotations)) return answer;
        await forward('StopPodSandbox', answer);
        throw new Error('failed to set up sandbox container network');
      },
      async ListContainers(request: ListRequest) {
        const { containers } = await forward<{ containers: object[] }>('ListContainers', request);
        const { id = '', labelSelector: labels = {} } = request.filter ?? {};
        const vanished = { id: VANISHED, state: 'CONTAINER_EXITED', labels };
        return { containers: id === '' ? [...containers, vanished] : containers };
      },
      CreateContainer: async (request: CreateRequest) => await logs.createContainer(request),
      async ContainerStatus(request: object) {
        const { imageRef, startedAt, finishedAt, ...status } = await logs.containerStatus(request);
        return {
          status: {
            ...status,
            imageRef: `${imageRef.includes('@') ? 'docker-pullable' : 'docker'}://${imageRef}`,
            startedAt: startedAt || ZERO_TIME,
            finishedAt: finishedAt || ZERO_TIME,
          },
        };
      },
      async ReopenContainerLog() {
        throw new Error('docker does not support reopening container log files');
      },
      RemoveContainer: ofExisting('RemoveContainer', 'ContainerStatus'),
      RemovePodSandbox: ofExisting('RemovePodSandbox', 'PodSandboxStatus'),
      Exec: streaming('Exec'),
      Attach: streaming('Attach'),
      PortForward: streaming('PortForward'),
    },
  };
}
