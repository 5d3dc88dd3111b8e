/** The requests of a claim, in one form for `exactly` and `firstAvailable`. */
import type { Model, ResourceClaim } from '@naru/api';

/** One way to satisfy a request: its `exactly`, or one of its subrequests. */
export interface Alternative extends Model<'V1ExactDeviceRequest'> {
  /** `request` or `request/subrequest` */
  readonly name: string;
  readonly request: string;
}

/** The alternatives of each request, in order of preference. */
export function requestsOf(claim: ResourceClaim): readonly (readonly Alternative[])[] {
  return (claim.spec.devices?.requests ?? []).map(({ name: request, exactly, firstAvailable = [] }) =>
    exactly === undefined
      ? firstAvailable.map((each) => ({ ...each, request, name: `${request}/${each.name}` }))
      : [{ ...exactly, request, name: request }],
  );
}

/** Whether a constraint or a configuration for these requests applies to the alternative. No names mean all requests. */
export function appliesTo(names: readonly string[] = [], { name, request }: Alternative): boolean {
  return names.length === 0 || names.includes(name) || names.includes(request);
}
