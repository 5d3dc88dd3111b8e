import type { WebSocket } from 'ws';

/** Handles one message at a time, and pauses the socket while any is waiting. A failure terminates the connection. */
export function receiveInOrder(socket: WebSocket, handle: (message: Buffer) => Promise<void>): void {
  let handled = Promise.resolve();
  let waiting = 0;
  socket.on('message', (message: Buffer) => {
    waiting++;
    socket.pause();
    handled = handled.then(async () => {
      await handle(message).catch(() => socket.terminate());
      if (--waiting === 0) socket.resume();
    });
  });
}
