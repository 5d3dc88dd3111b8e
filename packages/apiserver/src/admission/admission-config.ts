/** Reads `--admission-control-config-file`: an AdmissionConfiguration whose plugin settings are inline or in separate files. */
import { dirname, resolve } from 'node:path';
import { fieldError, loadConfigurationFile, parseConfiguration, validate } from '@naru/component/configuration';
import { admissionConfigSchema, pluginPathSchema } from './admission-config-schema.ts';
import { podSecurityConfigSchema } from './pod-security/pod-security-config-schema.ts';
import { podSecurityConfigOf, type PodSecurityConfig } from './pod-security/pod-security-config.ts';

export const ADMISSION_CONFIG = 'admission-control-config-file';
const source = `--${ADMISSION_CONFIG}`;

export interface AdmissionConfig {
  readonly podSecurity?: PodSecurityConfig;
}

/** @throws UsageError that names the invalid field, or a plugin whose configuration is not supported. */
export async function readAdmissionConfig(path: string): Promise<AdmissionConfig> {
  return await loadConfigurationFile(
    ADMISSION_CONFIG,
    path,
    async (text) => await parseAdmissionConfig(text, dirname(path)),
  );
}

/** Paths of plugin configuration files are relative to the directory of the AdmissionConfiguration file. */
async function parseAdmissionConfig(text: string, configDir: string): Promise<AdmissionConfig> {
  const { plugins = [] } = parseConfiguration(text, admissionConfigSchema, {
    flag: ADMISSION_CONFIG,
    kind: 'AdmissionConfiguration',
    apiVersions: ['apiserver.config.k8s.io/v1', 'apiserver.config.k8s.io/v1alpha1'],
  });
  for (const [i, { name }] of plugins.entries()) {
    if (name !== 'PodSecurity')
      throw fieldError(source, `plugins[${i}].name`, `configuration of ${name} is not supported`);
    if (i > 0) throw fieldError(source, `plugins[${i}].name`, `Duplicate value: ${JSON.stringify(name)}`);
  }
  const [plugin] = plugins;
  if (plugin === undefined) return {};
  if (plugin.configuration !== undefined) {
    const origin = { source, at: 'plugins[0].configuration' };
    return { podSecurity: podSecurityConfigOf(validate(podSecurityConfigSchema, plugin.configuration, origin)) };
  }
  const { path } = validate(pluginPathSchema, { path: plugin.path }, { source, at: 'plugins[0]' });
  const file = await loadConfigurationFile(ADMISSION_CONFIG, resolve(configDir, path), (own) =>
    parseConfiguration(own, podSecurityConfigSchema, { flag: ADMISSION_CONFIG }),
  );
  return { podSecurity: podSecurityConfigOf(file) };
}
