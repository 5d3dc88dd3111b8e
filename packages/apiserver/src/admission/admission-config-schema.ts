import { jsonSchema } from '@naru/component/configuration';

const { anything, array, enumOf, integer, named, nonEmptyString, object } = jsonSchema;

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

const positive = integer({ minimum: 1 });
const eventLimit = object(
  {
    type: enumOf(['Server', 'Namespace', 'User', 'SourceAndObject']),
    qps: positive,
    burst: positive,
    cacheSize: integer({ minimum: 0 }),
  },
  { required: ['type', 'qps', 'burst'] },
);

export const eventRateLimitSchema = named(
  'event-rate-limit-configuration',
  object(
    {
      kind: enumOf(['Configuration']),
      apiVersion: enumOf(['eventratelimit.admission.k8s.io/v1alpha1']),
      limits: array(eventLimit, { minItems: 1 }),
    },
    { required: ['kind', 'apiVersion', 'limits'] },
  ),
);

/** The configuration of a webhook or policy plugin. Credentials for webhooks, in `kubeConfigFile`, are not supported. */
export const manifestsSchema = named(
  'admission-manifests-configuration',
  object(
    {
      kind: enumOf([
        'WebhookAdmissionConfiguration',
        'MutatingAdmissionPolicyConfiguration',
        'ValidatingAdmissionPolicyConfiguration',
      ]),
      apiVersion: enumOf(['apiserver.config.k8s.io/v1']),
      kubeConfigFile: enumOf(['']),
      staticManifestsDir: nonEmptyString,
    },
    { required: ['kind', 'apiVersion'] },
  ),
);
