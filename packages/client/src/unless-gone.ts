import { ignoreNotFound } from '@naru/api';

/** Resolves with the request's result, or with undefined if it fails with NotFound. */
export async function unlessGone<T>(request: Promise<T>): Promise<T | undefined> {
  return await request.catch(ignoreNotFound);
}
