import { jsonSchema } from '@naru/component/configuration';

const { anything, array, named, nonEmptyString, object } = jsonSchema;

export const admissionConfigSchema = named(
  'admission-configuration',
  object({
    kind: anything,
    apiVersion: anything,
    plugins: array(object({ name: nonEmptyString, path: anything, configuration: anything }, { required: ['name'] })),
  }),
);

/** A plugin's `path`, which is validated only if the plugin has no inline `configuration`. */
export const pluginPathSchema = named(
  'admission-plugin-path',
  object({ path: nonEmptyString }, { required: ['path'] }),
);
