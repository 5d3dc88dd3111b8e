/**
 * Maintains the mandatory and suggested FlowSchemas and PriorityLevelConfigurations, and each FlowSchema's Dangling condition.
 */
import {
  applyConfiguration,
  equalJson,
  flowSchemas,
  formatTime,
  isAlreadyExists,
  isConflict,
  isNotFound,
  priorityLevelConfigurations,
  type Application,
  type FlowSchema,
  type KubeObject,
  type Resource,
  type Stored,
  type UnstructuredObject,
} from '@naru/api';
import type { Clock, Logger } from '@naru/component';
import type { ObjectObserver } from '../cache/object-observer.ts';
import { loopbackContext, type RequestContext } from '../request/request-context.ts';
import { runWithConversion } from '../registry/kind-versions.ts';
import type { ResourceStack } from '../registry/resource-stack.ts';
import {
  mandatoryFlowSchemas,
  mandatoryPriorityLevels,
  suggestedFlowSchemas,
  suggestedPriorityLevels,
} from '../registry/strategies/flowcontrol/bootstrap-configuration-data.ts';

/** Annotation that controls whether the server resets an object's spec to the default. */
const AUTO_UPDATE = 'apf.kubernetes.io/autoupdate-spec';
/** Resync interval, which applies even without changes. */
const RECONCILE_INTERVAL_MS = 60_000;
/** Debounce delay between a change and reconciliation. */
const SETTLE_MS = 250;

const producer = { name: 'api-priority-and-fairness-config-producer-v1', subresource: '', applies: false };
const consumer = { name: 'api-priority-and-fairness-config-consumer-v1', subresource: 'status', applies: true };

type Configuration = KubeObject & { readonly spec?: unknown };

interface BootstrapConfigurationOptions {
  readonly stack: () => ResourceStack;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class BootstrapConfiguration implements ObjectObserver {
  readonly resources = [flowSchemas, priorityLevelConfigurations];
  readonly #options: BootstrapConfigurationOptions;
  #changed = Promise.withResolvers<void>();

  constructor(options: BootstrapConfigurationOptions) {
    this.#options = options;
  }

  observe(): void {
    this.#changed.resolve();
  }

  /** Reconciles after each change and periodically, until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.#options;
    while (!signal.aborted) {
      const woken = new AbortController();
      const sleeping = clock.sleep(RECONCILE_INTERVAL_MS, { signal: AbortSignal.any([signal, woken.signal]) });
      await Promise.race([this.#changed.promise, sleeping.catch(() => undefined)]);
      woken.abort();
      await clock.sleep(SETTLE_MS, { signal }).catch(() => undefined);
      this.#changed = Promise.withResolvers();
      if (signal.aborted) return;
      try {
        await this.reconcile();
      } catch (error) {
        logger.warn({ err: error }, 'failed to reconcile FlowSchemas and PriorityLevelConfigurations');
      }
    }
  }

  /** Creates missing objects, resets the spec of auto-updated ones, and updates the Dangling conditions. */
  async reconcile(): Promise<void> {
    const ensure = async (
      resource: Resource,
      mandatory: readonly KubeObject[],
      suggested: readonly KubeObject[],
    ): Promise<void> => {
      await Promise.all(
        [...mandatory, ...suggested].map(async (each) => await this.#ensure(resource, each, mandatory.includes(each))),
      );
    };
    await ensure(priorityLevelConfigurations, mandatoryPriorityLevels, suggestedPriorityLevels);
    await ensure(flowSchemas, mandatoryFlowSchemas, suggestedFlowSchemas);
    const { feed, store, caches } = this.#options.stack();
    await feed.waitFor(await store.currentRevision());
    await Promise.all(caches.list(flowSchemas).map(async (schema) => await this.#writeStatus(schema)));
  }

  async #ensure(resource: Resource, wanted: Configuration, mandatory: boolean): Promise<void> {
    const { name = '' } = wanted.metadata;
    const { caches } = this.#options.stack();
    const registry = this.#registryOf(resource);
    const current = caches.get<Configuration>(resource, '', name);
    const context = this.#context(producer);
    try {
      if (current === undefined) {
        const metadata = { name, annotations: { [AUTO_UPDATE]: 'true' } };
        await registry.create(structuredClone({ ...wanted, metadata }) as UnstructuredObject, context);
        return;
      }
      const autoUpdate = mandatory || isAutoUpdated(current);
      const make = (old: UnstructuredObject): UnstructuredObject => {
        const object = structuredClone(old);
        object.metadata.annotations = { ...object.metadata.annotations, [AUTO_UPDATE]: String(autoUpdate) };
        if (autoUpdate) object['spec'] = desiredSpec(wanted, old);
        return object;
      };
      const old = current as unknown as UnstructuredObject;
      if (equalJson(make(old), old)) return;
      await registry.update(name, '', make, context);
    } catch (error) {
      // Another API server won the race. Its write triggers another reconciliation.
      if (!isAlreadyExists(error) && !isConflict(error) && !isNotFound(error)) throw error;
    }
  }

  /** Sets the Dangling condition, which is true if the FlowSchema's priority level does not exist. */
  async #writeStatus(schema: Stored<FlowSchema>): Promise<void> {
    const { clock } = this.#options;
    const { caches } = this.#options.stack();
    const level = schema.spec?.priorityLevelConfiguration.name ?? '';
    const exists = caches.get(priorityLevelConfigurations, '', level) !== undefined;
    const subject = `This FlowSchema references the PriorityLevelConfiguration object named ${JSON.stringify(level)}`;
    const wanted = exists
      ? { status: 'False', reason: 'Found', message: `${subject} and it exists` }
      : { status: 'True', reason: 'NotFound', message: `${subject} but there is no such object` };
    const conditions = schema.status?.conditions ?? [];
    const current = conditions.find(({ type }) => type === 'Dangling');
    if (current?.status === wanted.status && current.reason === wanted.reason && current.message === wanted.message)
      return;
    const now = formatTime(clock.now());
    const { apiVersion, kind, metadata } = schema;
    const status = { conditions: [{ type: 'Dangling', lastTransitionTime: now, ...wanted }] };
    const { versions } = this.#registryOf(flowSchemas);
    const application: Application = {
      config: { apiVersion, kind, metadata: { name: metadata.name }, status },
      manager: consumer.name,
      subresource: consumer.subresource,
      apiVersion,
      modelOf: (version) => versions.modelOf(version),
      resetFields: [],
      now,
      force: true,
    };
    const make = async (old: UnstructuredObject): Promise<UnstructuredObject> =>
      await runWithConversion(applyConfiguration(old, application), versions);
    try {
      await this.#registryOf(flowSchemas).update(schema.metadata.name, 'status', make, this.#context(consumer));
    } catch (error) {
      if (!isConflict(error) && !isNotFound(error)) throw error;
    }
  }

  #registryOf(resource: Resource): NonNullable<ReturnType<ResourceStack['registryOf']>> {
    const registry = this.#options.stack().registryOf(resource);
    if (registry === undefined) throw new Error(`${resource.resource} are not served`);
    return registry;
  }

  #context(fieldManager: typeof producer): RequestContext {
    return { ...loopbackContext('', this.#options.clock.now()), fieldManager };
  }
}

/**
 * A suggested object is auto-updated if its annotation is "true". Without a valid annotation, it is until its spec is first
 * edited.
 */
function isAutoUpdated({ metadata }: KubeObject): boolean {
  const annotation = metadata.annotations?.[AUTO_UPDATE];
  return annotation === 'true' || (annotation !== 'false' && (metadata.generation ?? 1) === 1);
}

/** Returns the default spec. An Exempt level keeps its `exempt` field, which administrators may change. */
function desiredSpec({ spec }: Configuration, old: UnstructuredObject): unknown {
  const exempt = (old['spec'] as { exempt?: unknown } | undefined)?.exempt;
  const isExempt = (spec as { type?: string } | undefined)?.type === 'Exempt';
  return structuredClone(isExempt && exempt !== undefined ? { ...(spec as object), exempt } : spec);
}
