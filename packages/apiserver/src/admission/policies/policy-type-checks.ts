/**
 * Type-checks each ValidatingAdmissionPolicy once per generation and writes the warnings to its status. Every API server runs
 * this for all policies, and skips those whose `observedGeneration` is current.
 */
import {
  builtInResources,
  customResourceDefinitions,
  ignoreNotFound,
  isBuiltIn,
  type JsonSchema,
  type KubeObject,
  type Resource,
  type UnstructuredObject,
  validatingAdmissionPolicies,
} from '@naru/api';
import { WorkQueue, WorkQueueMetrics, type Clock, type Logger, type Registry } from '@naru/component';
import type { ObjectChange } from '../../cache/object-observer.ts';
import type { ResourceStack } from '../../registry/resource-stack.ts';
import { loopbackContext } from '../../request/request-context.ts';
import { typeWarnings, type KnownKind } from './type-warnings.ts';

const RETRY = { baseDelayMs: 100, maxDelayMs: 30_000 } as const;

type Policy = KubeObject & { readonly spec?: unknown; readonly status?: { readonly observedGeneration?: number } };

export class PolicyTypeChecks {
  static readonly observed: readonly Resource[] = [validatingAdmissionPolicies];

  readonly #stack: ResourceStack;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #queue: WorkQueue<string>;

  constructor({
    stack,
    clock,
    logger,
    registry,
  }: {
    readonly stack: ResourceStack;
    readonly clock: Clock;
    readonly logger: Logger;
    readonly registry: Registry;
  }) {
    this.#stack = stack;
    this.#clock = clock;
    this.#logger = logger;
    const metrics = new WorkQueueMetrics({ registry, name: 'validatingadmissionpolicy-status', clock });
    this.#queue = new WorkQueue({ clock, metrics, ...RETRY });
  }

  observe({ object }: Pick<ObjectChange, 'object'>): void {
    this.#queue.add(object.metadata.name);
  }

  /** Processes the work queue until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    await this.#queue.run(
      {
        workers: 5,
        reconcile: async (name) => await this.#reconcile(name),
        failed: (name, err) => this.#logger.warn({ err, name }, 'failed to type-check an admission policy'),
      },
      signal,
    );
  }

  async #reconcile(name: string): Promise<void> {
    const registry = this.#stack.registryOf(validatingAdmissionPolicies);
    const policy: Policy | undefined = this.#stack.caches.get(validatingAdmissionPolicies, '', name);
    if (registry === undefined || policy === undefined || isChecked(policy)) return;
    const make = (old: UnstructuredObject): UnstructuredObject => (isChecked(old) ? old : this.#checked(old));
    await registry.update(name, 'status', make, loopbackContext('', this.#clock.now(), 'status')).catch(ignoreNotFound);
  }

  #checked(policy: UnstructuredObject): UnstructuredObject {
    const warnings = typeWarnings(policy['spec'] ?? {}, [...this.#knownKinds()]);
    const status = {
      ...(policy['status'] as object | undefined),
      observedGeneration: policy.metadata.generation ?? 0,
      typeChecking: warnings.length === 0 ? {} : { expressionWarnings: warnings },
    };
    return { ...policy, metadata: { ...policy.metadata }, status };
  }

  *#knownKinds(): Generator<KnownKind> {
    for (const { group, version, resource, kind, model } of builtInResources.filter(isBuiltIn))
      yield { group, version, resource, kind, schema: { model } };
    for (const { spec } of this.#stack.caches.list(customResourceDefinitions))
      for (const version of spec.versions.filter(({ served }) => served)) {
        const { plural: resource, kind } = spec.names;
        const schema = (version.schema?.openAPIV3Schema ?? {}) as unknown as JsonSchema;
        yield { group: spec.group, version: version.name, resource, kind, schema: { schema } };
      }
  }
}

function isChecked({
  metadata,
  status,
}: {
  readonly metadata: KubeObject['metadata'];
  readonly status?: unknown;
}): boolean {
  const { observedGeneration } = (status ?? {}) as { readonly observedGeneration?: number };
  return observedGeneration !== undefined && observedGeneration >= (metadata.generation ?? 0);
}
