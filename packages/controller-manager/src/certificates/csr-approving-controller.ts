import { isDeepStrictEqual } from 'node:util';
import {
  certificateSigningRequests,
  formatTime,
  nodes,
  signerNames,
  subjectAccessReviews,
  type CertificateSigningRequest,
  type Node,
  type Stored,
  type SubjectAccessReview,
} from '@naru/api';
import { unlessGone } from '@naru/client';
import { parseCertificateRequest } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { isUndecided, NODE_PREFIX, recognize, withCondition, type Recognition } from './plan.ts';

/** Auto-approves kubelet CSRs if a SubjectAccessReview authorizes the requester. */
export class CsrApprovingController extends KeyedLoop {
  readonly #requests = this.context.informers.informer(certificateSigningRequests);
  readonly #nodes = this.context.informers.informer(nodes);

  constructor(context: ControllerContext) {
    super(context, { name: 'certificate' });
    const enqueue = (request: Stored<CertificateSigningRequest>): void => {
      const { signerName } = request.spec;
      const isKubelets = signerName === signerNames.kubeletClient || signerName === signerNames.kubeletServing;
      if (isKubelets && isUndecided(request)) this.queue.add(request.metadata.name);
    };
    this.#requests.addHandlers({ added: enqueue, updated: enqueue });
    // A request may be waiting for an address that another node gives up, as when two nodes swap theirs in a restart.
    const enqueueAll = (): void => {
      for (const request of this.#requests.list()) enqueue(request);
    };
    // A new node may submit its CSR before it has reported its addresses.
    const enqueueOf = (node: Node, old?: Node): void => {
      if (isDeepStrictEqual(node.status?.addresses, old?.status?.addresses)) return;
      if (old?.status?.addresses !== undefined) return enqueueAll();
      for (const request of this.#requests.list())
        if (request.spec.username === `${NODE_PREFIX}${node.metadata.name}`) enqueue(request);
    };
    this.#nodes.addHandlers({ added: (node) => enqueueOf(node), updated: enqueueOf, deleted: enqueueAll });
  }

  protected async reconcile(name: string, signal: AbortSignal): Promise<void> {
    const { client, clock } = this.context;
    const request = this.#requests.get('', name);
    if (request === undefined || !isUndecided(request)) return;
    const { requested } = parseCertificateRequest(request.spec.request);
    const recognized = recognize(request, requested, this.#nodes.list());
    for (const recognition of recognized) {
      if (!(await this.#isAuthorized(request, recognition, signal))) continue;
      const condition = { type: 'Approved', reason: 'AutoApproved', message: recognition.message } as const;
      const approved = withCondition(request, condition, formatTime(clock.now()));
      await unlessGone(client.update(certificateSigningRequests, approved, { subresource: 'approval', signal }));
      return;
    }
    // Retry with backoff, since the permission may be granted later. Serving CSRs are not retried: by default they need manual
    // approval.
    if (recognized.some(({ subresource }) => subresource !== 'selfnodeserver'))
      throw new Error(`recognized csr ${JSON.stringify(name)} but subject access review was not approved`);
  }

  async #isAuthorized(
    request: CertificateSigningRequest,
    { subresource }: Recognition,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { username = '', uid, groups, extra } = request.spec;
    const review: SubjectAccessReview = {
      apiVersion: 'authorization.k8s.io/v1',
      kind: 'SubjectAccessReview',
      metadata: {},
      spec: {
        user: username,
        ...(uid === undefined ? {} : { uid }),
        ...(groups === undefined ? {} : { groups }),
        ...(extra === undefined ? {} : { extra }),
        resourceAttributes: {
          group: 'certificates.k8s.io',
          resource: 'certificatesigningrequests',
          verb: 'create',
          subresource,
          version: '*',
        },
      },
    };
    const { status } = await this.context.client.create(subjectAccessReviews, review, { signal });
    return status?.allowed === true;
  }
}
