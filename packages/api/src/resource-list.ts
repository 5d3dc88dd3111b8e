import { isJsonObject } from './json.ts';
import { newMilliQuantity, parseQuantity } from './quantity.ts';

/** In canonical form, only a quantity that is finer than a thousandth can look like this. */
const finerThanMilli = /^-?\d+([nu]|e-[69])$/u;

/** Rounds the quantities of a decoded ResourceList up to whole thousandths, in place. */
export function roundResourceList(list: unknown): void {
  if (!isJsonObject(list)) return;
  for (const name in list) {
    const text = list[name];
    if (typeof text !== 'string' || !finerThanMilli.test(text)) continue;
    const quantity = parseQuantity(text);
    list[name] = newMilliQuantity(quantity.milliValue(), quantity.format).toString();
  }
}
