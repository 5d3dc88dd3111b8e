import { DEPTH_MAX } from '@naru/component/configuration';
import { endOfString } from '../../storage/object-codec.ts';

const [QUOTE, OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = Buffer.from('"[]{}');

/** Whether a JSON body exceeds the nesting limit. Bodies that do not start with `{` or `[` are not checked. */
export function isTooDeep(body: Buffer): boolean {
  if (body.length <= DEPTH_MAX || (body[0] !== OPEN_OBJECT && body[0] !== OPEN_LIST)) return false;
  let depth = 0;
  for (let i = 0; i < body.length; i++) {
    const byte = body[i];
    if (byte === QUOTE) i = endOfString(body, i);
    else if (byte === OPEN_OBJECT || byte === OPEN_LIST) {
      if (++depth > DEPTH_MAX) return true;
    } else if (byte === CLOSE_OBJECT || byte === CLOSE_LIST) depth--;
  }
  return false;
}
