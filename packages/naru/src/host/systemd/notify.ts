/** The readiness notification of sd_notify(3). Node has no Unix datagram sockets, so systemd-notify sends it. */
import { runProgram } from '@naru/node';

/** systemd-notify fails if systemd does not process the message within 5 s, which can happen while the host boots. */
const ATTEMPTS = 5;

/** Whether a service manager has started this process, and waits for its notification. */
export const isNotifying = (env: NodeJS.ProcessEnv): boolean => (env['NOTIFY_SOCKET'] ?? '') !== '';

/**
 * Reports readiness, if a service manager waits for it. systemd cannot attribute a message whose sender has exited, so
 * systemd-notify sends it with this process's PID if it is privileged, and since systemd 246 also waits for an acknowledgment.
 * @returns an error message if that failed
 */
export async function notifyReady(env: NodeJS.ProcessEnv): Promise<string | undefined> {
  if (!isNotifying(env)) return undefined;
  for (let attempt = 1; ; attempt++) {
    try {
      await runProgram('systemd-notify', ['--ready'], { env });
      return undefined;
    } catch (error) {
      if (attempt === ATTEMPTS) return `failed to notify systemd of readiness: ${(error as Error).message.trim()}`;
    }
  }
}
