import { systemClock } from '@naru/component';
import { Activity } from '@naru/embedded/activity';

let activity: Activity | undefined;

/**
 * Resolves when this thread has nothing left to do without a timer: no promise continuation, immediate, file operation or data on
 * an in-process connection is pending. It does not wait for sockets, child processes, workers or asynchronous cryptography.
 */
export async function settle(): Promise<void> {
  activity ??= new Activity(systemClock);
  await activity.idle(new AbortController().signal);
}
