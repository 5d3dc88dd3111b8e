/** The flags for a CRI runtime that the kubelet shares with the host's other programs. */
import { resolve } from 'node:path';
import { UsageError, type FlagTable, type FlagValues } from '@naru/component';
import type { SharedRuntimeOptions } from './runtime/cri/shared-runtime.ts';

export const sharedRuntimeFlags = {
  'runtime-owner': {
    type: 'string',
    description:
      'Share the CRI runtime: label pods with naru.dev/owner=VALUE, ignore all other pods, and garbage collect only the images that this kubelet pulled.',
  },
  'cni-config-template': {
    type: 'string',
    description:
      "Template from which a missing --cni-config-file is created; {{.PodCIDR}} becomes the node's pod CIDR, and a dual-stack node gets a second range.",
  },
  'inspect-runtime': {
    type: 'boolean',
    default: false,
    description: "Check the CRI runtime, print its version and other owners' running pods as JSON, and exit.",
  },
  'cleanup-remove-pods': {
    type: 'boolean',
    default: false,
    description: 'With --cleanup, also remove the stopped sandboxes and containers from the runtime.',
  },
} as const satisfies FlagTable;

type Values = FlagValues<typeof sharedRuntimeFlags> & { readonly 'cni-config-file'?: string | undefined };

/** @throws UsageError */
export function sharedRuntimeOptions(values: Values): SharedRuntimeOptions {
  const { 'cni-config-template': source = '', 'cni-config-file': target = '' } = values;
  if (source !== '' && target === '') throw new UsageError('--cni-config-template requires --cni-config-file');
  return {
    runtimeOwner: values['runtime-owner'] || undefined,
    cniTemplate: source === '' ? undefined : { source: resolve(source), target: resolve(target) },
  };
}
