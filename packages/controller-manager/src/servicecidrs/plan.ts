/** Plans a ServiceCIDR's Ready condition and finalizer. Deletion is blocked while it alone covers an allocated IP (KEP-1880). */
import {
  cidrContains,
  cidrCovers,
  findCondition,
  parseCidr,
  parseIp,
  parseTime,
  type Cidr,
  type IPAddress,
  type ServiceCIDR,
  type Stored,
} from '@naru/api';
import { planFinalizer } from '../storage-protection/plan.ts';

export const FINALIZER = 'networking.k8s.io/service-cidr-finalizer';
/** API servers may keep allocating from a deleted ServiceCIDR until they observe the deletion, so wait this long. */
const DELETION_GRACE_MS = 10_000;

interface ReadyCondition {
  readonly type: 'Ready';
  readonly status: 'True' | 'False';
  readonly reason: string;
  readonly message: string;
}

type ServiceCidrPlan =
  | { readonly type: 'none' }
  | { readonly type: 'add-finalizer' }
  | { readonly type: 'remove-finalizer' }
  | { readonly type: 'set-condition'; readonly condition: ReadyCondition }
  | { readonly type: 'wait'; readonly ms: number };

const ready: ReadyCondition = {
  type: 'Ready',
  status: 'True',
  reason: '',
  message: 'Kubernetes Service CIDR is ready',
};
const terminating: ReadyCondition = {
  type: 'Ready',
  status: 'False',
  reason: 'Terminating',
  message: 'There are still IPAddresses referencing the ServiceCIDR, please remove them or create a new ServiceCIDR',
};

const rangesOf = ({ spec }: ServiceCIDR): readonly Cidr[] =>
  (spec?.cidrs ?? []).map(parseCidr).filter((cidr) => cidr !== undefined);

/** `others` holds all ServiceCIDRs and may include `object`. */
export function planServiceCidr(
  object: Stored<ServiceCIDR>,
  others: readonly Stored<ServiceCIDR>[],
  addresses: readonly Stored<IPAddress>[],
  nowMs: number,
): ServiceCidrPlan {
  const step = planFinalizer(object, FINALIZER);
  if (step === 'add') return { type: 'add-finalizer' };
  const { deletionTimestamp, name } = object.metadata;
  if (deletionTimestamp === undefined) return conditionPlan(object, ready);
  if (step === undefined) return { type: 'none' };
  const left = others
    .filter(({ metadata }) => metadata.name !== name && metadata.deletionTimestamp === undefined)
    .flatMap(rangesOf);
  const own = rangesOf(object);
  const isCovered = own.every((cidr) => left.some((other) => cidrCovers(other, cidr)));
  const isUsed = addresses.some(({ metadata }) => {
    const ip = parseIp(metadata.name);
    const isIn = (cidr: Cidr): boolean => ip !== undefined && cidrContains(cidr, ip);
    return own.some(isIn) && !left.some(isIn);
  });
  if (!isCovered && isUsed) return conditionPlan(object, terminating);
  const ms = parseTime(deletionTimestamp) + DELETION_GRACE_MS - nowMs;
  return ms > 0 ? { type: 'wait', ms } : { type: 'remove-finalizer' };
}

function conditionPlan({ status }: ServiceCIDR, condition: ReadyCondition): ServiceCidrPlan {
  const present = findCondition(status?.conditions, 'Ready');
  const isSame = present?.status === condition.status && present.message === condition.message;
  return isSame ? { type: 'none' } : { type: 'set-condition', condition };
}
