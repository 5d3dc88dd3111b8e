import type { Socket } from 'node:net';

/**
 * Reads DNS messages from a TCP stream, each prefixed with a two-byte length (RFC 1035, section 4.2.2). No messages are delivered
 * while the socket is paused.
 */
export function readFrames(socket: Socket, onMessage: (message: Buffer) => void): void {
  let received: Buffer = Buffer.alloc(0);
  const read = (): void => {
    while (received.length >= 2 && !socket.isPaused()) {
      const end = 2 + received.readUInt16BE(0);
      if (received.length < end) return;
      const message = received.subarray(2, end);
      received = received.subarray(end);
      onMessage(message);
    }
  };
  socket.on('data', (data: Buffer) => {
    received = received.length === 0 ? data : Buffer.concat([received, data]);
    read();
  });
  socket.on('resume', read);
}

/** Writes a length-prefixed DNS message. @returns false if the caller should wait for `drain` */
export function writeFrame(socket: Socket, message: Buffer): boolean {
  const frame = Buffer.allocUnsafe(2 + message.length);
  frame.writeUInt16BE(message.length, 0);
  message.copy(frame, 2);
  return socket.write(frame);
}
