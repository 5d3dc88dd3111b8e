import { connect } from 'node:net';
import { formatHostPort, startTimeout } from '@naru/component';
import { describeNetworkError, type ProbeAnswer } from './http-probe.ts';

/** Succeeds if a TCP connection can be established. */
export async function probeTcp(host: string, port: number, timeoutMs: number): Promise<ProbeAnswer> {
  return await new Promise<ProbeAnswer>((resolve) => {
    const socket = connect({ host, port });
    const finish = (answer: ProbeAnswer): void => {
      cancelTimeout();
      socket.destroy();
      resolve(answer);
    };
    socket.once('connect', () => finish({ result: 'success', output: '' }));
    const cancelTimeout = startTimeout(timeoutMs, () =>
      finish({ result: 'failure', output: `dial tcp ${formatHostPort({ host, port })}: i/o timeout` }),
    );
    socket.once('error', (error) => finish({ result: 'failure', output: describeNetworkError(error, { host, port }) }));
  });
}
