/** Reinvocation: mutating plugins run a second time, because a later plugin's change may affect an earlier plugin's result. */
import type { StoredObjects } from '../cache/stored-objects.ts';
import type { AdmissionAttributes, AdmissionPlugin } from '../registry/admission.ts';

/** A plugin that runs user-configured mutations: mutating webhooks or mutating policies. */
export interface DynamicMutation extends Pick<AdmissionPlugin, 'name' | 'handles'> {
  /** Runs the first round of all mutations that match the request. */
  begin(attributes: AdmissionAttributes, store: StoredObjects): Promise<FirstRound>;
}

interface FirstRound {
  /** Whether the first round changed the object. */
  readonly changed: boolean;
  /** Reinvokes the mutations with `reinvocationPolicy: IfNeeded` if the object has changed since they ran. */
  reinvoke(): Promise<void>;
}

/**
 * Runs the dynamic mutations in order. If any of them changes the object, the `inTree` plugins run again so that added fields get
 * their defaults too, followed by the mutations that request reinvocation.
 */
export function withReinvocation(
  inTree: readonly AdmissionPlugin[],
  mutations: readonly DynamicMutation[],
): AdmissionPlugin & { readonly admit: NonNullable<AdmissionPlugin['admit']> } {
  return {
    name: 'MutatingAdmission',
    handles: (...request) => mutations.some((each) => each.handles(...request)),
    async admit(attributes, store) {
      const { operation, resource, subresource } = attributes;
      const rounds: FirstRound[] = [];
      for (const each of mutations)
        if (each.handles(operation, resource, subresource)) rounds.push(await each.begin(attributes, store));
      if (!rounds.some(({ changed }) => changed)) return;
      for (const plugin of inTree)
        if (plugin.handles(operation, resource, subresource)) await plugin.admit?.(attributes, store);
      for (const round of rounds) await round.reinvoke();
    },
  };
}

/** Serializes the request's object, to detect later whether another mutation has changed it. */
export const snapshotOf = ({ object }: AdmissionAttributes): string => JSON.stringify(object ?? null);
