import type { KubeletMetrics } from '../kubelet-metrics.ts';

/** A volume that a pod needs, or that is mounted for a pod: the labels of volume_manager_total_volumes. */
export interface VolumeState {
  readonly plugin_name: string;
  readonly state: 'desired_state_of_world' | 'actual_state_of_world';
}

/** Both lists have one plugin name for each volume. */
export const volumeStates = (desired: readonly string[], mounted: readonly string[]): readonly VolumeState[] => [
  ...desired.map((plugin_name) => ({ plugin_name, state: 'desired_state_of_world' as const })),
  ...mounted.map((plugin_name) => ({ plugin_name, state: 'actual_state_of_world' as const })),
];

/** The plugin that a volume's unique name begins with. For CSI it includes the driver: `kubernetes.io/csi:DRIVER`. */
export function pluginOf({ uniqueName }: { readonly uniqueName: string | undefined }): string {
  if (uniqueName === undefined) return 'N/A';
  const [domain, plugin, driver] = uniqueName.split(/[/^]/u, 3);
  return plugin === 'csi' ? `${domain}/csi:${driver}` : `${domain}/${plugin}`;
}

/** Records an operation in storage_operation_duration_seconds. */
export async function measureOperation<T>(
  metrics: KubeletMetrics | undefined,
  name: 'volume_mount' | 'volume_unmount' | 'unmount_device',
  plugin: string,
  run: () => Promise<T>,
): Promise<T> {
  const end = metrics?.startTimer('storageOperation');
  let status = 'fail-unknown';
  try {
    const result = await run();
    status = 'success';
    return result;
  } finally {
    end?.({ migrated: 'false', operation_name: name, status, volume_plugin: plugin });
  }
}
