import { KubeConfig, type RequestContext } from '@kubernetes/client-node';

/** A KubeConfig whose requests share their connections. client-node opens one for each, which takes five times as long. */
export class PooledConfig extends KubeConfig {
  #dispatcher: ReturnType<RequestContext['getDispatcher']>;

  constructor(config: KubeConfig) {
    super();
    this.loadFromOptions(config);
  }

  override async applySecurityAuthentication(context: RequestContext): Promise<void> {
    await super.applySecurityAuthentication(context);
    this.#dispatcher ??= context.getDispatcher();
    if (this.#dispatcher !== undefined) context.setDispatcher(this.#dispatcher);
  }
}
