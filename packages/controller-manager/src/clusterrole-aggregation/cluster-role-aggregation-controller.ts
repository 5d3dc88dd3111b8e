import { clusterRoles } from '@naru/api';
import { unlessGone } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { planRules } from './plan.ts';

/** Fills in the rules of ClusterRoles that aggregate others. */
export class ClusterRoleAggregationController extends KeyedLoop {
  readonly #clusterRoles = this.context.informers.informer(clusterRoles);

  constructor(context: ControllerContext) {
    super(context, { name: 'ClusterRoleAggregator', workers: 5 });
    const changed = (): void => {
      if (!this.#clusterRoles.hasSynced) return;
      for (const { aggregationRule, metadata } of this.#clusterRoles.list())
        if (aggregationRule !== undefined) this.queue.add(metadata.name);
    };
    this.#clusterRoles.addHandlers({ added: changed, updated: changed, deleted: changed });
  }

  override start(signal: AbortSignal): void {
    for (const { metadata } of this.#clusterRoles.list()) this.queue.add(metadata.name);
    super.start(signal);
  }

  protected async reconcile(name: string, signal: AbortSignal): Promise<void> {
    const role = this.#clusterRoles.get('', name);
    const rules = role === undefined ? undefined : planRules(role, this.#clusterRoles.list());
    if (role === undefined || rules === undefined) return;
    await unlessGone(this.context.client.update(clusterRoles, { ...role, rules }, { signal }));
  }
}
