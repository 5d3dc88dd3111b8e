/** A CRI runtime that belongs to the host, and may hold other programs' pods and images. */
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { splitDualStack } from '@naru/api';
import { writeDurably } from '@naru/component';
import { renderCniTemplate } from '../../plan/cni-config.ts';

export interface SharedRuntimeOptions {
  /** Identifies this kubelet's pods in the runtime. Default: all pods and images in the runtime are the kubelet's. */
  readonly runtimeOwner?: string | undefined;
  /** A CNI configuration with `{{.PodCIDR}}`, and the file to create from it. Default: the kubelet creates none. */
  readonly cniTemplate?: { readonly source: string; readonly target: string } | undefined;
}

export const OWNER_LABEL = 'naru.dev/owner';

export function ownerLabels({ runtimeOwner }: SharedRuntimeOptions): Readonly<Record<string, string>> {
  return runtimeOwner === undefined ? {} : { [OWNER_LABEL]: runtimeOwner };
}

/** Creates the CNI configuration unless it exists, like containerd's `conf_template`, which other runtimes lack. */
export async function createCniConfig({ cniTemplate }: SharedRuntimeOptions, podCIDR: string): Promise<void> {
  if (cniTemplate === undefined || existsSync(cniTemplate.target)) return;
  const { source, target } = cniTemplate;
  mkdirSync(dirname(target), { recursive: true });
  await writeDurably(target, renderCniTemplate(readFileSync(source, 'utf8'), splitDualStack(podCIDR)));
}
