import type { AuthorizationAttributes } from '../../src/authorization/authorizer.ts';

/** Alice's `get` of pods at the cluster scope, with these changes. */
export const attributes = (changes: Partial<AuthorizationAttributes> = {}): AuthorizationAttributes => ({
  user: { name: 'alice', groups: [] },
  verb: 'get',
  isResourceRequest: true,
  path: '',
  group: '',
  version: 'v1',
  resource: 'pods',
  subresource: '',
  namespace: '',
  name: '',
  ...changes,
});
