import { spawn } from 'node:child_process';
import { runProgram } from '@naru/node';
import type { Inhibitor, InhibitorLock } from './shutdown-manager.ts';

const manager = ['org.freedesktop.login1', '/org/freedesktop/login1', 'org.freedesktop.login1.Manager'] as const;
const TIMEOUT_MS = 5000;

/**
 * Talks to systemd-logind through busctl and systemd-inhibit, because an inhibitor lock is a file descriptor, which Node.js
 * cannot receive over D-Bus.
 */
export const logind: Inhibitor = {
  async state() {
    const args = ['get-property', ...manager, 'PreparingForShutdown', 'InhibitDelayMaxUSec'];
    const { stdout } = await runProgram('busctl', args, { timeoutMs: TIMEOUT_MS });
    const [, preparing, microseconds] = /^b (true|false)\nt (\d+)\n$/u.exec(stdout) ?? [];
    if (preparing === undefined) throw new Error(`unexpected output from busctl: ${JSON.stringify(stdout)}`);
    return { isShuttingDown: preparing === 'true', delayMsMax: Number(microseconds) / 1000 };
  },

  lock() {
    const flags = ['--what=shutdown', '--mode=delay', '--who=kubelet', '--why=Pods need time to terminate'];
    // The lock is held while `cat` runs. `cat` exits when its stdin closes, which also happens if the kubelet is killed.
    const child = spawn('systemd-inhibit', [...flags, 'cat']);
    let said = '';
    child.stderr.setEncoding('utf8').on('data', (text: string) => (said += text));
    child.stdin.on('error', () => undefined).write('\n');
    return new Promise<InhibitorLock>((resolve, reject) => {
      child.once('error', reject);
      child.once('close', () => reject(new Error(`systemd-inhibit: ${said.trim()}`)));
      child.stdout.once('data', () =>
        resolve({ isHeld: () => child.stdin.writable, release: () => void child.stdin.end() }),
      );
    });
  },
};
