/** The text that explains why a wait timed out. */
import type { Stored } from '@naru/api';
import { withoutManagedFields, type Client } from '@naru/client';
import { encodeYaml } from '@naru/component/configuration';
import { messageOf } from '@naru/component/message-of';
import { describeEvents } from '@naru/testing-core/worker';
import type { Target } from './objects.ts';

export function describeTarget({ resource, name, namespace }: Target): string {
  return `${resource.kind}/${name}${namespace === undefined ? '' : ` in the namespace ${namespace}`}`;
}

/** The object as YAML, followed by its most recent events. */
export async function describeObject(client: Client, target: Target, object: Stored | undefined): Promise<string> {
  if (object === undefined) return 'The object does not exist.';
  const recent = await describeEvents(client, target, object.metadata.uid).catch(
    (error: unknown) => `Failed to list the events: ${messageOf(error)}`,
  );
  const { apiVersion, kind, ...rest } = withoutManagedFields(object);
  return `\n${encodeYaml({ apiVersion, kind, ...rest })}\n${recent}`;
}
