import { messageOf } from '@naru/component';
import { GrpcStatusError, RuntimeError, StartError } from '../../errors.ts';
import type {
  AuthConfig,
  Image,
  DiskUse,
  ImageService,
  ImageStore,
  Int64Value,
  PodSandboxConfig,
  StoredImage,
} from '../../runtime-service.ts';
import type { CriClient } from './cri-client.ts';
import { sandboxMessage } from './sandbox-message.ts';

interface ImageMessage {
  readonly id: string;
  readonly size: number;
  /** Null if the image's user is a name, or is not set. */
  readonly uid?: Int64Value | null;
  readonly username: string;
}

interface StoredImageMessage {
  readonly id: string;
  readonly repoTags: readonly string[];
  readonly repoDigests: readonly string[];
  readonly size: number;
  readonly pinned: boolean;
}

interface FsInfoMessage {
  readonly imageFilesystems: readonly {
    readonly usedBytes?: Int64Value | null;
    readonly inodesUsed?: Int64Value | null;
    readonly fsId?: { readonly mountpoint: string } | null;
  }[];
}

/** Image operations of a CRI v1 runtime. */
export class CriImages implements ImageService, ImageStore {
  readonly #client: CriClient;
  readonly #isForeign: (id: string) => boolean;

  /** @param isForeign selects the images of the runtime's other users, which are listed as pinned */
  constructor(client: CriClient, isForeign: (id: string) => boolean = () => false) {
    this.#client = client;
    this.#isForeign = isForeign;
  }

  async imageStatus(image: string): Promise<Image | undefined> {
    const request = { image: { image } };
    const answer = await this.#client.call<{ readonly image?: ImageMessage | null }>(
      'ImageService',
      'ImageStatus',
      request,
    );
    const found = answer.image ?? undefined;
    if (found === undefined || found.id === '') return undefined;
    const uid = found.uid ?? undefined;
    return {
      id: found.id,
      sizeBytes: found.size,
      ...(uid === undefined ? {} : { uid: uid.value }),
      ...(found.username === '' ? {} : { username: found.username }),
    };
  }

  async listImages(): Promise<readonly StoredImage[]> {
    const { images } = await this.#client.call<{ readonly images: readonly StoredImageMessage[] }>(
      'ImageService',
      'ListImages',
    );
    return images.map(({ id, repoTags, repoDigests, size, pinned }) => ({
      id,
      names: [...repoDigests, ...repoTags],
      sizeBytes: size,
      isPinned: pinned || this.#isForeign(id),
    }));
  }

  async removeImage(id: string): Promise<void> {
    await this.#client.call('ImageService', 'RemoveImage', { image: { image: id } });
  }

  async imageFolder(): Promise<string> {
    const { imageFilesystems } = await this.#client.call<FsInfoMessage>('ImageService', 'ImageFsInfo');
    const dir = imageFilesystems[0]?.fsId?.mountpoint ?? '';
    if (dir === '') throw new RuntimeError('internal', 'the container runtime did not report an image filesystem');
    return dir;
  }

  async imageUse(): Promise<DiskUse | undefined> {
    const { imageFilesystems } = await this.#client.call<FsInfoMessage>('ImageService', 'ImageFsInfo');
    const { usedBytes, inodesUsed } = imageFilesystems[0] ?? {};
    return usedBytes ? { usedBytes: usedBytes.value, inodesUsed: inodesUsed?.value } : undefined;
  }

  /** Pulls without a deadline: layers can be large, and the runtime aborts a stalled pull itself. */
  async pullImage(image: string, auth?: AuthConfig, sandbox?: PodSandboxConfig): Promise<void> {
    const request = { image: { image }, auth, sandboxConfig: sandbox && sandboxMessage(sandbox) };
    try {
      await this.#client.call('ImageService', 'PullImage', request, { timeoutMs: 0 });
    } catch (error) {
      const isName = error instanceof RuntimeError && error.code === 'invalid-argument';
      // As upstream, the status code is shown unless it is Unknown.
      const hasCode = error instanceof GrpcStatusError && error.statusName !== 'Unknown';
      throw new StartError(isName ? 'InvalidImageName' : 'ErrImagePull', hasCode ? error.goMessage : messageOf(error), {
        cause: error,
      });
    }
  }
}
