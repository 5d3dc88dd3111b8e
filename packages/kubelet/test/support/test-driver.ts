import { mkdirSync, rmSync } from 'node:fs';
import { status } from '@grpc/grpc-js';
import { CsiDrivers } from '../../src/volume/csi/csi-drivers.ts';
import { GrpcStatusError } from '../../src/errors.ts';
import { GrpcServer } from '../../src/grpc/grpc-server.ts';

export type Request = Readonly<Record<string, unknown>>;

export const DRIVER = 'disk.example.com';

/** Makes a handler fail with this status. */
export const refusal = (name: keyof typeof status): GrpcStatusError =>
  new GrpcStatusError(status[name], 'internal', 'refused');

/** A CSI node driver that records its calls. Its volumes are empty directories, unless a test replaces `publish` and `unpublish`. */
export class TestDriver implements AsyncDisposable {
  readonly endpoint: string;
  readonly calls: (readonly [string, Request])[] = [];
  /** The next calls of a method fail with this. */
  readonly failures: Record<string, string | Error> = {};
  capabilities = ['STAGE_UNSTAGE_VOLUME', 'EXPAND_VOLUME'];
  publish = (path: string): void => void mkdirSync(path, { recursive: true });
  unpublish = (path: string): void => rmSync(path, { recursive: true, force: true });
  stats = async (): Promise<object> => ({ usage: [{ unit: 'BYTES', total: 100, used: 30, available: 70 }] });
  #server: GrpcServer | undefined;

  constructor(endpoint: string) {
    this.endpoint = endpoint;
  }

  async start(): Promise<this> {
    const asked =
      (method: string, answer: (request: Request) => object = () => ({})) =>
      (request: Request): object => {
        this.calls.push([method, request]);
        const failure = this.failures[method];
        if (failure !== undefined) throw typeof failure === 'string' ? new Error(failure) : failure;
        return answer(request);
      };
    const service = { proto: 'csi-v1.proto', package: 'csi.v1', name: 'Node' };
    this.#server = await GrpcServer.listen(this.endpoint, service, {
      NodeGetInfo: () => ({
        nodeId: 'id-1',
        maxVolumesPerNode: 7,
        accessibleTopology: { segments: { 'disk.example.com/rack': 'r1' } },
      }),
      NodeGetCapabilities: () => ({ capabilities: this.capabilities.map((type) => ({ rpc: { type } })) }),
      NodeStageVolume: asked('stage'),
      NodeUnstageVolume: asked('unstage'),
      NodePublishVolume: asked('publish', ({ targetPath }) => {
        this.publish(String(targetPath));
        return {};
      }),
      NodeUnpublishVolume: asked('unpublish', ({ targetPath }) => {
        this.unpublish(String(targetPath));
        return {};
      }),
      NodeGetVolumeStats: asked('stats', async () => await this.stats()),
      NodeExpandVolume: asked('expand'),
    });
    return this;
  }

  /** The kubelet's registry, with this driver in it. */
  async registered(): Promise<CsiDrivers> {
    const drivers = new CsiDrivers();
    await drivers.register(
      { type: 'CSIPlugin', name: DRIVER, endpoint: this.endpoint, supportedVersions: ['1.0.0'] },
      'socket',
    );
    return drivers;
  }

  get names(): readonly string[] {
    return this.calls.map(([name]) => name);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#server?.[Symbol.asyncDispose]();
  }
}
