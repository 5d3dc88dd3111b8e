import { networkPolicies, type NetworkPolicy } from '@naru/api';
import type { EventRecorder, InformerFactory } from '@naru/client';

/** Tells those who write NetworkPolicies that they have no effect on this node's pods. */
export function warnOfUnenforcedPolicies(options: {
  readonly informers: InformerFactory;
  readonly recorder: EventRecorder;
  readonly nodeName: string;
  /** Why they are not enforced. */
  readonly reason: string;
  readonly signal: AbortSignal;
}): void {
  const { informers, recorder, nodeName, reason, signal } = options;
  const warn = (policy: NetworkPolicy): void => {
    if (signal.aborted) return;
    const message = `node ${nodeName} does not enforce network policies: ${reason}`;
    recorder.event(policy, { type: 'Warning', reason: 'NetworkPolicyNotEnforced', message });
  };
  informers.informer(networkPolicies).addHandlers({ added: warn });
}
