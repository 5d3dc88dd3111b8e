/** Reads `--admission-control-config-file`: an AdmissionConfiguration whose plugin settings are inline or in separate files. */
import { dirname, isAbsolute, resolve } from 'node:path';
import {
  fieldError,
  loadConfigurationFile,
  parseConfiguration,
  validate,
  type NamedSchema,
} from '@naru/component/configuration';
import {
  mutatingAdmissionPolicies,
  mutatingAdmissionPolicyBindings,
  mutatingWebhookConfigurations,
  validatingAdmissionPolicies,
  validatingAdmissionPolicyBindings,
  validatingWebhookConfigurations,
  type Resource,
} from '@naru/api';
import { messageOf } from '@naru/component/message-of';
import {
  admissionConfigSchema,
  eventRateLimitSchema,
  manifestsSchema,
  pluginPathSchema,
} from './admission-config-schema.ts';
import type { EventLimit } from './event-rate-limit.ts';
import { podSecurityConfigSchema } from './pod-security/pod-security-config-schema.ts';
import { podSecurityConfigOf, type PodSecurityConfig } from './pod-security/pod-security-config.ts';
import { readManifests, StaticManifests } from './static-manifests.ts';

export const ADMISSION_CONFIG = 'admission-control-config-file';
const source = `--${ADMISSION_CONFIG}`;

export interface AdmissionConfig {
  readonly podSecurity?: PodSecurityConfig | undefined;
  readonly eventLimits?: readonly EventLimit[] | undefined;
  /** The `staticManifestsDir` of each webhook or policy plugin that has one. */
  readonly manifests?: Readonly<Partial<Record<keyof typeof manifestPlugins, StaticManifests>>>;
}

const manifestPlugins = {
  MutatingAdmissionWebhook: [mutatingWebhookConfigurations],
  ValidatingAdmissionWebhook: [validatingWebhookConfigurations],
  MutatingAdmissionPolicy: [mutatingAdmissionPolicies, mutatingAdmissionPolicyBindings],
  ValidatingAdmissionPolicy: [validatingAdmissionPolicies, validatingAdmissionPolicyBindings],
};

async function loadManifests(plugin: string, path: string, resources: readonly Resource[]): Promise<StaticManifests> {
  try {
    if (!isAbsolute(path)) throw new Error('must be an absolute path');
    return new StaticManifests({ path, text: await readManifests(path) }, resources);
  } catch (error) {
    throw fieldError(source, `${plugin}: staticManifestsDir`, messageOf(error));
  }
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
  const names = plugins.map(({ name }) => name);
  for (const [i, name] of names.entries()) {
    if (name !== 'PodSecurity' && name !== 'EventRateLimit' && !Object.hasOwn(manifestPlugins, name))
      throw fieldError(source, `plugins[${i}].name`, `configuration of ${name} is not supported`);
    if (names.indexOf(name) < i)
      throw fieldError(source, `plugins[${i}].name`, `Duplicate value: ${JSON.stringify(name)}`);
  }
  const read = async <T>(name: string, schema: NamedSchema<T>): Promise<T | undefined> => {
    const i = names.indexOf(name);
    const [plugin, at] = [plugins[i], `plugins[${i}]`];
    if (plugin === undefined) return undefined;
    if (plugin.configuration !== undefined)
      return validate(schema, plugin.configuration, { source, at: `${at}.configuration` });
    const { path } = validate(pluginPathSchema, { path: plugin.path }, { source, at });
    return await loadConfigurationFile(ADMISSION_CONFIG, resolve(configDir, path), (own) =>
      parseConfiguration(own, schema, { flag: ADMISSION_CONFIG }),
    );
  };
  const podSecurity = await read('PodSecurity', podSecurityConfigSchema);
  const eventLimits = (await read('EventRateLimit', eventRateLimitSchema))?.limits;
  const manifests: Record<string, StaticManifests> = {};
  for (const [name, resources] of Object.entries(manifestPlugins)) {
    const { staticManifestsDir: dir = '' } = (await read(name, manifestsSchema)) ?? {};
    if (dir !== '') manifests[name] = await loadManifests(name, dir, resources);
  }
  return {
    ...(podSecurity && { podSecurity: podSecurityConfigOf(podSecurity) }),
    ...(eventLimits && { eventLimits }),
    ...(Object.keys(manifests).length > 0 && { manifests }),
  };
}
