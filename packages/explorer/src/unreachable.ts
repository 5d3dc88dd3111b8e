import { isStatusError } from '@naru/api';

/** The API server's messages for a webhook that it could not reach, as opposed to one that has denied the request. */
export const WEBHOOK_DOWN = /failed calling webhook|conversion webhook for/u;

/** Whether the API server could not reach a webhook or an extension API server. */
export const isUnreachable = (error: unknown): boolean =>
  isStatusError(error) && (error.code === 503 || (error.code === 500 && WEBHOOK_DOWN.test(error.message)));
