/** The behavior of CRI-O 1.34, with its default cgroup manager, that differs from containerd's. */
import { RuntimeError } from '../../../packages/kubelet/src/errors.ts';
import { ConvertedLogs, type CreateRequest } from './converted-logs.ts';
import type { Forward, Personality } from './cri-proxy.ts';

/** The signature policy of this namespace rejects every image. */
export const SIGNED_NAMESPACE = 'signed';

interface SandboxConfig {
  readonly metadata: { readonly namespace: string };
  readonly linux: { readonly cgroupParent: string };
}

interface Image {
  readonly id: string;
}

const bare = (id: string): string => id.replace(/^sha256:/u, '');
const withBareId = (image: Image): Image => ({ ...image, id: bare(image.id) });

export function criO(forward: Forward, logDir: string): Personality {
  const logs = new ConvertedLogs(forward, logDir, {
    isLink: false,
    line: ({ time, stream, tag, text }) => `${time.replace(/Z$/u, '+00:00')} ${stream} ${tag} ${text}`,
  });
  return {
    [Symbol.dispose]: () => logs[Symbol.dispose](),
    handlers: {
      Version: async () => ({ runtimeName: 'cri-o', runtimeVersion: '1.34.0', runtimeApiVersion: 'v1' }),
      RuntimeConfig: async () => ({ linux: { cgroupDriver: 'SYSTEMD' } }),
      UpdateRuntimeConfig: async () => ({}),
      // Without containerd's verbose information.
      Status: async () => await forward('Status', {}),
      GetContainerEvents: async () => undefined,
      async RunPodSandbox(request: { readonly config: SandboxConfig }) {
        const { cgroupParent } = request.config.linux;
        if (!cgroupParent.endsWith('.slice'))
          throw new Error(`the systemd cgroup manager needs a slice as the parent: ${cgroupParent}`);
        return await forward('RunPodSandbox', request);
      },
      async CreateContainer(request: CreateRequest) {
        // CRI-O creates the process here, and containerd only at the start. The test images have programs only in /bin.
        const [program = ''] = request.config.command;
        if (/^\/(?!bin\/)/u.test(program))
          throw new Error(`container create failed: executable file \`${program}\` not found`);
        return await logs.createContainer(request);
      },
      async ContainerStatus(request: object) {
        const status = await logs.containerStatus(request);
        return { status: { ...status, imageRef: bare(status.imageRef) } };
      },
      async ReopenContainerLog({ containerId }: { readonly containerId: string }) {
        logs.reopen(containerId);
        return {};
      },
      ExecSync: async (request: object) =>
        await forward('ExecSync', request).catch((error: unknown) => {
          if (!(error instanceof RuntimeError && error.code === 'deadline-exceeded')) throw error;
          return { exitCode: -1, stderr: Buffer.from('command timed out') };
        }),
      async PullImage(request: { readonly sandboxConfig: SandboxConfig | null }) {
        if (request.sandboxConfig?.metadata.namespace === SIGNED_NAMESPACE)
          throw new Error('SignatureValidationFailed: a signature was required, but no signature exists');
        return { imageRef: bare((await forward<{ imageRef: string }>('PullImage', request)).imageRef) };
      },
      async ImageStatus(request: object) {
        const { image } = await forward<{ image: Image | null }>('ImageStatus', request);
        return { image: image && withBareId(image) };
      },
      async ListImages(request: object) {
        return { images: (await forward<{ images: Image[] }>('ListImages', request)).images.map(withBareId) };
      },
    },
  };
}
