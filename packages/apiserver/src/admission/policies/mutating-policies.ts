import {
  applyJsonPatch,
  cloneJson,
  isStatusError,
  mergeConfiguration,
  mutatingAdmissionPolicies,
  mutatingAdmissionPolicyBindings,
  StatusError,
  type JsonObject,
  type Model,
} from '@naru/api';
import { CelBudgetError, CelError, fromCel, toCel, withoutMessages } from '@naru/cel';
import { messageOf } from '@naru/component';
import type { StoredObjects } from '../../cache/stored-objects.ts';
import { isReview, type AdmissionAttributes } from '../../registry/admission.ts';
import { refuse } from '../refusal.ts';
import { snapshotOf, type DynamicMutation } from '../reinvocation.ts';
import { applyMutatedObject } from '../webhooks/mutated-object.ts';
import { applyVersionedMutation } from '../webhooks/versioned-attributes.ts';
import { applications, evaluate, type Application, type PolicyOptions } from './policy-evaluation.ts';
import { PolicySource, type CompiledPolicy } from './policy-source.ts';
import { withStatic, type StaticManifests } from '../static-manifests.ts';

type Mutation = Model<'V1Mutation'>;
type MutatingPolicySpec = Model<'V1MutatingAdmissionPolicySpec'>;

/** Admission plugin that applies MutatingAdmissionPolicies. */
export function mutatingPolicies({ authorizer }: PolicyOptions, manifests?: StaticManifests): DynamicMutation {
  const list = withStatic(
    manifests,
    () =>
      new PolicySource<MutatingPolicySpec>(mutatingAdmissionPolicies, mutatingAdmissionPolicyBindings, withoutMessages),
  );
  return {
    name: 'MutatingAdmissionPolicy',
    handles: (operation, resource) => operation !== 'DELETE' && !isReview(resource),
    async begin(attributes, store) {
      const policies = attributes.object === undefined ? [] : list(store, attributes.resource);
      const rounds = policies.map((policy) => new PolicyRound(policy, attributes, { store, authorizer }));
      let changed = false;
      for (const round of rounds) changed = (await round.run(() => true)) || changed;
      return {
        changed,
        async reinvoke() {
          for (const round of rounds) await round.reinvoke();
        },
      };
    },
  };
}

/** Applies one policy to one request, and tracks the state needed for reinvocation. */
class PolicyRound {
  readonly #policy: CompiledPolicy<MutatingPolicySpec>;
  readonly #attributes: AdmissionAttributes;
  readonly #options: PolicyOptions & { readonly store: StoredObjects };
  /** Snapshot of the object after each application of the policy, by application key. */
  readonly #snapshots = new Map<string, string>();

  constructor(
    policy: CompiledPolicy<MutatingPolicySpec>,
    attributes: AdmissionAttributes,
    options: PolicyOptions & { readonly store: StoredObjects },
  ) {
    this.#policy = policy;
    this.#attributes = attributes;
    this.#options = options;
  }

  /**
   * Returns whether the policy changed the object. @throws StatusError if the policy fails, unless its failurePolicy is Ignore.
   */
  async run(isDue: (key: string) => boolean): Promise<boolean> {
    let changed = false;
    for await (const application of applications(this.#policy, this.#attributes, this.#options)) {
      try {
        if ('failure' in application) throw application.failure;
        if (isDue(application.key)) changed = (await this.#apply(application)) || changed;
      } catch (error) {
        if (this.#policy.spec.failurePolicy === 'Ignore') continue;
        const { name } = application.binding;
        throw refusal(
          this.#attributes,
          `policy '${this.#policy.name}' with binding '${name}' denied request: ${messageOf(error)}`,
        );
      }
    }
    return changed;
  }

  async reinvoke(): Promise<void> {
    if (this.#snapshots.size === 0 || this.#policy.spec.reinvocationPolicy !== 'IfNeeded') return;
    const isChanged = (key: string): boolean =>
      this.#snapshots.has(key) && this.#snapshots.get(key) !== snapshotOf(this.#attributes);
    await this.run(isChanged);
  }

  #evaluate(expression: string, context: Parameters<typeof evaluate>[1]): unknown {
    try {
      return evaluate(this.#policy.program(expression), context);
    } catch (error) {
      if (!(error instanceof CelError) || error instanceof CelBudgetError) throw error;
      throw new Error(`expression '${expression.trim()}' resulted in error: ${error.message}`, { cause: error });
    }
  }

  async #apply({ key, versioned, variables, budget }: Application): Promise<boolean> {
    const before = snapshotOf(this.#attributes);
    for (const mutation of this.#policy.spec.mutations ?? []) {
      const expression = mutation.applyConfiguration?.expression ?? mutation.jsonPatch?.expression ?? '';
      // Each mutation sees the result of the previous ones.
      const current = { ...variables, object: currentObject(versioned) };
      mutate(versioned, mutation, fromCel(this.#evaluate(expression, { variables: current, budget })));
    }
    await applyVersionedMutation(this.#attributes, versioned);
    const after = snapshotOf(this.#attributes);
    this.#snapshots.set(key, after);
    return before !== after;
  }
}

/** Builds a 403 with reason Invalid, as upstream does. */
function refusal(attributes: AdmissionAttributes, message: string): StatusError {
  const { status } = refuse(attributes, message);
  return new StatusError({
    ...status,
    message,
    reason: 'Invalid',
    details: { ...status.details, causes: [{ message }] },
  });
}

function currentObject({ object }: AdmissionAttributes): unknown {
  return object === undefined ? null : toCel(object);
}

function mutate(attributes: AdmissionAttributes, { patchType }: Mutation, patch: unknown): void {
  const { object, resource, subresource } = attributes;
  if (object === undefined) return;
  const document = cloneJson(object) as unknown as JsonObject;
  if (patchType === 'JSONPatch') {
    applyMutatedObject(attributes, applyJsonPatch(document, patch));
    return;
  }
  if (typeof patch !== 'object' || patch === null || Array.isArray(patch))
    throw new CelError('applyConfiguration must evaluate to an object');
  const { kind: _kind, apiVersion: _apiVersion, ...fields } = patch as JsonObject;
  try {
    applyMutatedObject(
      attributes,
      mergeConfiguration(object, cloneJson(fields), subresource === 'scale' ? { model: 'V1Scale' } : resource),
    );
  } catch (error) {
    throw isStatusError(error)
      ? error
      : new Error(`error applying patch: ${(error as Error).message}`, { cause: error });
  }
}
