/** The schemas of the routes' parameters and bodies. `scripts/generate-validators.ts` compiles them with ajv. */
import { jsonSchema } from '@naru/component/configuration';
import { example } from './example-names.ts';

const { named, object, enumOf, integer, string } = jsonSchema;

/** Names become parts of API paths, so they cannot contain a slash or start with a dot. */
const name: typeof string = { ...string, pattern: '^[a-z0-9][-a-z0-9.]{0,252}$' };

export const uidSchema = named('dashboard-uid', object({ uid: name }, { required: ['uid'] }));

export const logQuerySchema = named('dashboard-log-query', object({ container: name }, { required: ['container'] }));

export const emptySchema = named('dashboard-empty', object({}));

export const scaleSchema = named(
  'dashboard-scale',
  object({ replicas: integer({ minimum: 0, maximum: example.replicasMax }) }, { required: ['replicas'] }),
);

export const rollOutSchema = named(
  'dashboard-roll-out',
  object({ image: enumOf(example.images) }, { required: ['image'] }),
);

export const rollBackSchema = named(
  'dashboard-roll-back',
  object({ revision: integer({ minimum: 1 }) }, { required: ['revision'] }),
);

export const podSchema = named('dashboard-pod', object({ pod: name }, { required: ['pod'] }));

export const processSchema = named(
  'dashboard-process',
  object({ name, action: enumOf(['kill', 'pause', 'resume', 'restart']) }, { required: ['name', 'action'] }),
);
