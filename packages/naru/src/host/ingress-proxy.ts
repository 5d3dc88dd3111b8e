/** Whether this host has the program of --ingress-proxy. */
import { resolve } from 'node:path';
import { messageOf } from '@naru/component';
import { findProxy } from '@naru/node';
import { flagValue, type ProcessSpec } from '../spec/process-spec.ts';
import { refuseMissing } from './requirements.ts';

interface Cluster {
  readonly options: { readonly dataDir: string };
  readonly processes: readonly ProcessSpec[];
}

/** The ingress's process, if it runs nginx or HAProxy. --extra-config can also choose that. */
export function nativeIngressOf({ processes }: Cluster) {
  const spec = processes.find(({ role }) => role === 'ingress');
  const flag = (name: string): string | undefined => flagValue(spec?.args ?? [], name);
  const name = flag('proxy');
  return spec !== undefined && (name === 'nginx' || name === 'haproxy')
    ? ({ spec, name, program: flag('proxy-program') } as const)
    : undefined;
}

/** @throws UsageError with the remedy */
export async function requireIngressProxy(controlPlane: Cluster): Promise<void> {
  const { name, program } = nativeIngressOf(controlPlane) ?? {};
  if (name === undefined) return;
  await findProxy(name, program ? resolve(controlPlane.options.dataDir, program) : undefined).catch((error: unknown) =>
    refuseMissing(`--ingress-proxy ${name}`, [`${messageOf(error)}, or use --ingress-proxy built-in`]),
  );
}
