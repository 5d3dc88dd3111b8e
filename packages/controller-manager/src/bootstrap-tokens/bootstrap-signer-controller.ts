import { createHmac } from 'node:crypto';
import { configMaps, secrets, secretTypes, type ConfigMap, type Secret } from '@naru/api';
import { unlessGone } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { planSignatures, tokenOf, type BootstrapToken } from './plan.ts';

const NAMESPACE = 'kube-public';
const NAME = 'cluster-info';

/** Signs the kubeconfig in the `cluster-info` ConfigMap with each bootstrap token, so that token holders can verify it. */
export class BootstrapSignerController extends KeyedLoop {
  readonly #secrets = this.context.informers.informer(secrets, { fieldSelector: `type=${secretTypes.bootstrapToken}` });
  readonly #configMaps = this.context.informers.informer(configMaps, { fieldSelector: `metadata.name=${NAME}` });

  constructor(context: ControllerContext) {
    super(context, { name: 'bootstrap_signer_queue' });
    const enqueue = (): void => this.queue.add(NAME);
    const ofToken = (secret: Secret): void => {
      if (tokenOf(secret) !== undefined) enqueue();
    };
    const ofInfo = ({ metadata }: ConfigMap): void => {
      if (metadata.name === NAME && metadata.namespace === NAMESPACE) enqueue();
    };
    this.#secrets.addHandlers({ added: ofToken, updated: ofToken, deleted: ofToken });
    this.#configMaps.addHandlers({ added: ofInfo, updated: ofInfo });
  }

  protected async reconcile(_key: string, signal: AbortSignal): Promise<void> {
    const { client, clock } = this.context;
    const present = this.#configMaps.get(NAMESPACE, NAME);
    if (present === undefined) return;
    const tokens = this.#secrets.list().flatMap((secret) => tokenOf(secret) ?? []);
    const wanted = planSignatures(present, tokens, clock.now(), detachedSignature);
    if (wanted === undefined) return;
    await unlessGone(client.update(configMaps, wanted, { signal }));
  }
}

/** A JWS with detached payload (RFC 7515, appendix F). */
export function detachedSignature(content: string, { id, secret }: BootstrapToken): string {
  const header = Buffer.from(JSON.stringify({ alg: 'HS256', kid: id })).toString('base64url');
  const payload = Buffer.from(content).toString('base64url');
  return `${header}..${createHmac('sha256', secret).update(`${header}.${payload}`).digest('base64url')}`;
}
