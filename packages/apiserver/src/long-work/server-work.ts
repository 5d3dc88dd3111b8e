import { TimeSlicer } from '@naru/component';

/** One serves all API servers of a thread, since that is what they share. Seats limit how many requests run, but not for how long. */
export const timeSlicer = new TimeSlicer(() => performance.now());

/** For work that belongs to no single request. */
export const serverWork = timeSlicer.workOf({ flow: () => ['', ''], isGone: () => false });
