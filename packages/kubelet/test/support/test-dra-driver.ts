import { join } from 'node:path';
import type { ClaimReference, PreparedDevice } from '../../src/dra/dra-drivers.ts';
import { GrpcServer } from '../../src/grpc/grpc-server.ts';
import type { PluginInfo } from '../../src/plugins/plugin-watcher.ts';

type Result = { readonly devices?: readonly PreparedDevice[]; readonly error?: string } | undefined;

/** One instance of a DRA driver's kubelet plugin. It records its calls. */
export class TestDraDriver implements AsyncDisposable {
  readonly info: PluginInfo;
  /** Such as `prepare a,b`, with the names of the claims. */
  readonly calls: string[] = [];
  /** The result for one claim. Undefined leaves the claim out of the response, and an exception fails the call. */
  prepare = (claim: ClaimReference): Result | Promise<Result> => ({
    devices: [{ requestNames: [], cdiDeviceIds: [`${this.info.name}/claim=${claim.name}`] }],
  });
  unprepare = (_claim: ClaimReference): Result | Promise<Result> => ({});
  readonly #version: string;
  #server: GrpcServer | undefined;

  constructor({ endpoint = '', name = 'gpu.example.com', version = 'v1' }) {
    this.#version = version;
    this.info = { type: 'DRAPlugin', name, endpoint, supportedVersions: [`${version}.DRAPlugin`] };
  }

  async start(): Promise<this> {
    const handler = (method: 'prepare' | 'unprepare') => async (request: Record<string, unknown>) => {
      const claims = request['claims'] as readonly ClaimReference[];
      this.calls.push(`${method} ${claims.map(({ name }) => name).join(',')}`);
      const results = await Promise.all(claims.map(async (claim) => [claim.uid, await this[method](claim)] as const));
      return { claims: Object.fromEntries(results.filter(([, result]) => result !== undefined)) };
    };
    const version = this.#version;
    const service = { proto: `dra-${version}.proto`, package: `k8s.io.kubelet.pkg.apis.dra.${version}` };
    this.#server = await GrpcServer.listen(
      this.info.endpoint,
      { ...service, name: 'DRAPlugin' },
      { NodePrepareResources: handler('prepare'), NodeUnprepareResources: handler('unprepare') },
    );
    return this;
  }

  /** Creates a registration socket in a kubelet's plugin directory, and resolves with it when the kubelet has accepted the plugin. */
  async register(directory: string, socket = 'dra.sock'): Promise<GrpcServer> {
    const { promise: isAccepted, resolve } = Promise.withResolvers<void>();
    const service = { proto: 'plugin-registration-v1.proto', package: 'pluginregistration', name: 'Registration' };
    const server = await GrpcServer.listen(join(directory, socket), service, {
      GetInfo: () => this.info,
      NotifyRegistrationStatus({ pluginRegistered }) {
        if (pluginRegistered === true) resolve();
        return {};
      },
    });
    await isAccepted;
    return server;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#server?.[Symbol.asyncDispose]();
    this.#server = undefined;
  }
}
