/** Whether this host has the program of --ingress-proxy. */
import { resolve } from 'node:path';
import { messageOf } from '@naru/component';
import { findProxy } from '@naru/node';
import type { ControlPlane } from '../spec/topology.ts';
import { refuseMissing } from './requirements.ts';

/** The ingress's process, if it runs nginx or HAProxy. --extra-config can also choose that. */
export function nativeIngressOf({ processes }: ControlPlane) {
  const spec = processes.find(({ role }) => role === 'ingress');
  const flag = (name: string): string | undefined =>
    spec?.args.findLast((each) => each.startsWith(`--${name}=`))?.slice(name.length + 3);
  const name = flag('proxy');
  return spec !== undefined && (name === 'nginx' || name === 'haproxy')
    ? ({ spec, name, program: flag('proxy-program') } as const)
    : undefined;
}

/** @throws UsageError with the remedy */
export async function requireIngressProxy(controlPlane: ControlPlane): Promise<void> {
  const { name, program } = nativeIngressOf(controlPlane) ?? {};
  if (name === undefined) return;
  await findProxy(name, program ? resolve(controlPlane.options.dataDir, program) : undefined).catch((error: unknown) =>
    refuseMissing(`--ingress-proxy ${name}`, [`${messageOf(error)}, or use --ingress-proxy built-in`]),
  );
}
