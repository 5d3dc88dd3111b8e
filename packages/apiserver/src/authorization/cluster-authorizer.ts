import type { GroupResource } from '@naru/api';
import type { ObjectChange, ObjectObserver } from '../cache/object-observer.ts';
import { ReloadableChain } from '../authentication/reloadable-chain.ts';
import { decide, type AuthorizationAttributes, type Authorizer, type Verdict } from './authorizer.ts';
import { NodeAuthorizer } from './node-authorizer.ts';
import { RbacAuthorizer } from './rbac-authorizer.ts';

/** Authorization modes that are evaluated in process. */
export const localModes = ['Node', 'RBAC', 'AlwaysAllow', 'AlwaysDeny'] as const;
export type LocalMode = (typeof localModes)[number];

interface AuthorizerOptions {
  /** The authorizer chain in order, including webhooks. Default: Node, RBAC. */
  readonly modes?: readonly (LocalMode | Authorizer)[];
}

/** An authorizer that observes the objects its decisions depend on, such as roles and pods. */
export interface ObservingAuthorizer extends Authorizer, ObjectObserver {
  /** The RBAC rules, for rules reviews and escalation checks. */
  readonly rbac: RbacAuthorizer;
  /** Replaces the authorizer chain, and disposes of the old webhooks once no request uses them. */
  use(modes: readonly (LocalMode | Authorizer)[]): void;
}

/** Creates the union authorizer. It allows system:masters; otherwise the first mode with an opinion decides. */
export function createAuthorizer(options: AuthorizerOptions = {}): ObservingAuthorizer {
  return new ClusterAuthorizer(options.modes ?? ['Node', 'RBAC']);
}

class ClusterAuthorizer implements ObservingAuthorizer {
  readonly rbac = new RbacAuthorizer();
  readonly resources: readonly GroupResource[];
  readonly #node = new NodeAuthorizer();
  readonly #chain = new ReloadableChain<Authorizer>();
  callsWebhooks = false;

  constructor(modes: readonly (LocalMode | Authorizer)[]) {
    this.resources = [...this.rbac.resources, ...this.#node.resources];
    this.use(modes);
  }

  use(modes: readonly (LocalMode | Authorizer)[]): void {
    const byMode: Readonly<Record<LocalMode, Authorizer>> = {
      Node: this.#node,
      RBAC: this.rbac,
      AlwaysAllow: { authorize: () => ({ decision: 'allow', reason: '' }) },
      AlwaysDeny: { authorize: () => ({ decision: 'no-opinion', reason: 'Everything is forbidden.' }) },
    };
    this.#chain.replace(modes.map((mode) => (typeof mode === 'string' ? byMode[mode] : mode)));
    this.callsWebhooks = this.#chain.members.some((each) => each.decide !== undefined);
  }

  observe(change: ObjectChange): void {
    if (change.resource.group === 'rbac.authorization.k8s.io') this.rbac.observe(change);
    else this.#node.observe(change);
  }

  authorize(attributes: AuthorizationAttributes): Verdict {
    if (attributes.user.groups.includes('system:masters')) return { decision: 'allow', reason: '' };
    const reasons: string[] = [];
    for (const authorizer of this.#chain.members) {
      const result = authorizer.authorize(attributes);
      if (result.decision !== 'no-opinion') return result;
      if (result.reason !== '') reasons.push(result.reason);
    }
    return { decision: 'no-opinion', reason: reasons.join('\n') };
  }

  decide(attributes: AuthorizationAttributes): Verdict | Promise<Verdict> {
    if (!this.callsWebhooks) return this.authorize(attributes);
    return this.#chain.run(async (authorizers) => await this.#decideWithWebhooks(authorizers, attributes));
  }

  async #decideWithWebhooks(authorizers: readonly Authorizer[], attributes: AuthorizationAttributes): Promise<Verdict> {
    if (attributes.user.groups.includes('system:masters')) return { decision: 'allow', reason: '' };
    const reasons: string[] = [];
    let error: string | undefined;
    for (const authorizer of authorizers) {
      const result = await decide(authorizer, attributes);
      if (result.decision !== 'no-opinion') return result;
      if (result.reason !== '') reasons.push(result.reason);
      error ??= result.error;
    }
    return { decision: 'no-opinion', reason: reasons.join('\n'), ...(error === undefined ? {} : { error }) };
  }
}
