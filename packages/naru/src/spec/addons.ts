/** The built-in add-ons that --disable turns off. Pure. */
import { isAddon, type Addon } from '@naru/api';
import type { ClusterOptions } from './options.ts';

type Choice = Pick<ClusterOptions, 'disabledAddons'>;

export const disabledAddonsOf = ({ disabledAddons = '' }: Choice): readonly Addon[] =>
  [...new Set(disabledAddons.split(','))].filter(isAddon);

export const isDisabled = (addon: Addon, options: Choice): boolean => disabledAddonsOf(options).includes(addon);
