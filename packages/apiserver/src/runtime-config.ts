import { builtInResources } from '@naru/api';

/** The `--runtime-config` settings that ask for a change. The set of served APIs is fixed, so they have no effect. */
export function ignoredRuntimeConfig(settings: readonly string[]): string[] {
  const served = new Set(['api/ga', 'api/v1']);
  for (const { group, version, resource } of builtInResources) {
    const groupVersion = group === '' ? version : `${group}/${version}`;
    served.add(groupVersion).add(`${groupVersion}/${resource}`);
  }
  return settings.filter((setting) => {
    const [key = '', value = ''] = setting.split('=').map((part) => part.trim());
    const isEnabled = !/^(?:false|f|0)$/iu.test(value);
    return key === 'api/all' || isEnabled !== served.has(key);
  });
}
