import { RuntimeError } from '../../errors.ts';
import type { CgroupDriver } from '../../pod/pod-cgroups.ts';
import type { CriClient } from './cri-client.ts';

interface RuntimeConfigMessage {
  readonly linux?: { readonly cgroupDriver: 'SYSTEMD' | 'CGROUPFS' } | null;
}

/** The part of containerd 1.x's CRI configuration that selects the driver. */
interface ContainerdConfig {
  readonly containerd?: {
    readonly defaultRuntimeName?: string;
    readonly runtimes?: Readonly<Record<string, { readonly options?: { readonly SystemdCgroup?: unknown } | null }>>;
  };
}

/**
 * Asks a runtime for its cgroup driver. If RuntimeConfig is unimplemented, as in containerd 1.x, `configured` applies. If that
 * is not set either, the configuration in containerd's verbose status decides.
 */
export async function readCgroupDriver(
  client: Pick<CriClient, 'call'>,
  configured: CgroupDriver | undefined,
): Promise<CgroupDriver> {
  if (configured === 'none') return configured;
  try {
    const { linux } = await client.call<RuntimeConfigMessage>('RuntimeService', 'RuntimeConfig', {});
    if (linux !== null && linux !== undefined) return linux.cgroupDriver === 'SYSTEMD' ? 'systemd' : 'cgroupfs';
  } catch (error) {
    if (!(error instanceof RuntimeError && error.code === 'unimplemented')) throw error;
  }
  if (configured !== undefined) return configured;
  const { info } = await client.call<{ readonly info?: { readonly config?: string } }>('RuntimeService', 'Status', {
    verbose: true,
  });
  return hasSystemdCgroup(info?.config ?? '{}') ? 'systemd' : 'cgroupfs';
}

/** Like `readCgroupDriver`, but asks once per connection: the driver changes only when the runtime restarts. */
export function cgroupDriverReader(
  client: Pick<CriClient, 'call' | 'connectionCount'>,
  configured: CgroupDriver | undefined,
): () => Promise<CgroupDriver> {
  let known: { readonly connectionCount: number; readonly driver: CgroupDriver } | undefined;
  return async () => {
    const { connectionCount } = client;
    if (known?.connectionCount !== connectionCount)
      known = { connectionCount, driver: await readCgroupDriver(client, configured) };
    return known.driver;
  };
}

function hasSystemdCgroup(config: string): boolean {
  try {
    const { defaultRuntimeName = '', runtimes } = (JSON.parse(config) as ContainerdConfig).containerd ?? {};
    return runtimes?.[defaultRuntimeName]?.options?.SystemdCgroup === true;
  } catch {
    // CRI does not specify the format, so another runtime may send anything.
    return false;
  }
}
