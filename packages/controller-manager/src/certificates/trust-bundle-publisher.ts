import { createHash } from 'node:crypto';
import { clusterTrustBundles, isAlreadyExists, isNotFound } from '@naru/api';
import { ignoreErrors } from '@naru/client';
import { encodePem, pemBlocks, type DynamicTls } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { deleteByUid } from '../writes.ts';

const SIGNER = 'kubernetes.io/kube-apiserver-serving';

/** Publishes the CA of the API server as the only ClusterTrustBundle of its signer. */
export class TrustBundlePublisher extends KeyedLoop {
  readonly #rootCa: DynamicTls;
  readonly #bundles = this.context.informers.informer(clusterTrustBundles, {
    fieldSelector: `spec.signerName=${SIGNER}`,
  });

  constructor(context: ControllerContext, rootCa: DynamicTls) {
    super(context, { name: 'ca_cert_publisher_cluster_trust_bundles' });
    this.#rootCa = rootCa;
    const enqueue = (): void => this.queue.add(SIGNER);
    this.#bundles.addHandlers({ added: enqueue, updated: enqueue, deleted: enqueue });
    this.disposables.defer(rootCa.onChange(enqueue));
    enqueue();
  }

  protected async reconcile(_signer: string, signal: AbortSignal): Promise<void> {
    const { client } = this.context;
    // The API refuses a bundle that repeats a certificate.
    const trustBundle = [...new Set(pemBlocks(this.#rootCa.current.ca ?? '').map(encodePem))].join('');
    const hash = createHash('sha256').update(trustBundle).digest('hex').slice(0, 24);
    const name = `${SIGNER.replace('/', ':')}:${hash}`;
    const spec = { signerName: SIGNER, trustBundle };
    const present = this.#bundles.get('', name);
    if (present === undefined) {
      const bundle = { apiVersion: 'certificates.k8s.io/v1', kind: 'ClusterTrustBundle', metadata: { name }, spec };
      // An API server before 1.37 lacks the resource.
      await ignoreErrors(client.create(clusterTrustBundles, bundle, { signal }), isAlreadyExists, isNotFound);
    } else if (present.spec.trustBundle !== trustBundle)
      await client.update(clusterTrustBundles, { ...present, spec }, { signal });
    for (const other of this.#bundles.list().filter((each) => each.metadata.name !== name))
      await deleteByUid(client, clusterTrustBundles, other, signal);
  }
}
