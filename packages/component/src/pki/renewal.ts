import { X509Certificate } from 'node:crypto';

/** A certificate is renewed when less than this share of its validity period remains. */
const RENEWAL_SHARE = 0.4;

/**
 * Whether a certificate expires soon, or is not valid yet. Poll it rather than setting a timer for the date: timers stand still
 * while the machine is suspended, and ignore a step of the clock.
 */
export function needsRenewal(cert: string, nowMs: number): boolean {
  const { validFrom, validTo } = new X509Certificate(cert);
  const [from, to] = [Date.parse(validFrom), Date.parse(validTo)];
  return from > nowMs || to - nowMs < RENEWAL_SHARE * (to - from);
}
