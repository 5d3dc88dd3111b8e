// The volume helper: runs the calls that its kubelet sends over the IPC channel. See access/helper-process.ts.
import { messageOf } from '@naru/component/message-of';
import { runCall, type CallRequest, type CallResponse } from './volume-calls.ts';

/** When the kubelet exits, a call may run until it is this old, so that a healthy mount is not left half done. */
const FINISH_MS = 1000;

let finished: Promise<unknown> = Promise.resolve();
const send = (response: CallResponse): void => void process.send?.(response, () => undefined);

process.on('message', ({ id, ...request }: CallRequest & { readonly id: number }) => {
  send({ id, type: 'started' });
  const answered = runCall(request).then(
    (value) => send({ id, type: 'result', value }),
    (error: unknown) => send({ id, type: 'error', message: messageOf(error) }),
  );
  const settled = Promise.race([answered, new Promise((resolve) => setTimeout(resolve, FINISH_MS))]);
  finished = finished.then(async () => await settled);
});

// A normal exit would wait for stuck threads. The process group includes stuck mount commands.
const exit = (): void => void finished.then(() => process.kill(-process.pid, 'SIGKILL'));
if (process.connected) process.once('disconnect', exit);
else exit();
