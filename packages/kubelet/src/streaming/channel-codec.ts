/** The subprotocols of exec, attach and port-forward. A client that offers none gets the first. */
export const channelProtocols: readonly string[] = [
  '',
  'channel.k8s.io',
  'base64.channel.k8s.io',
  'v4.channel.k8s.io',
  'v4.base64.channel.k8s.io',
];
/** The subprotocol of exec and attach in which a client can close its input. */
export const CLOSING_PROTOCOL = 'v5.channel.k8s.io';

/** One WebSocket message: the payload for one of the multiplexed channels. */
interface ChannelMessage {
  readonly channel: number;
  readonly payload: Buffer;
}

/**
 * The message formats of the channel subprotocols (k8s.io/apiserver/pkg/util/wsstream):
 *
 *     *channel.k8s.io:         channel (one byte) bytes          binary
 *     *base64.channel.k8s.io:  channel (one digit) base64        text, for clients without binary messages
 */
export interface ChannelCodec {
  encode(channel: number, payload: Buffer): Buffer | string;
  decode(message: Buffer): ChannelMessage;
}

const binaryCodec: ChannelCodec = {
  encode: (channel, payload) => Buffer.concat([Buffer.of(channel), payload]),
  decode: (message) => ({ channel: message[0] ?? 0, payload: message.subarray(1) }),
};

const ZERO = '0'.charCodeAt(0);

const base64Codec: ChannelCodec = {
  encode: (channel, payload) => String.fromCharCode(ZERO + channel) + payload.toString('base64'),
  decode: (message) => ({
    channel: (message[0] ?? ZERO) - ZERO,
    payload: Buffer.from(message.toString('latin1', 1), 'base64'),
  }),
};

export function channelCodecOf(protocol: string): ChannelCodec {
  return protocol.includes('base64.') ? base64Codec : binaryCodec;
}
