import type { CriClient } from './cri-client.ts';

/** A scrape waits for the call. */
const TIMEOUT_MS = 2000;

/** Finds the runtime's pause image in a sandbox's verbose status, and asks only until it has an answer. '' if it is unknown. */
export function sandboxImageReader(client: Pick<CriClient, 'call'>): (podSandboxId: string) => Promise<string> {
  let known: string | undefined;
  const read = async (podSandboxId: string): Promise<string> => {
    const { info } = await client.call<{ readonly info?: { readonly info?: string } }>(
      'RuntimeService',
      'PodSandboxStatus',
      { podSandboxId, verbose: true },
      { timeoutMs: TIMEOUT_MS },
    );
    const { image } = JSON.parse(info?.info ?? '{}') as { readonly image?: unknown };
    return typeof image === 'string' ? image : '';
  };
  return async (podSandboxId) => (known ??= await read(podSandboxId).catch(() => undefined)) ?? '';
}
