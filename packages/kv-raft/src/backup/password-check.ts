import type { AuthStore } from '../auth/auth-store.ts';

/** The prefix of the password hashes that each store can verify: scrypt for kv-raft, bcrypt for etcd. */
const hashPrefixes = { 'kv-raft': '$scrypt$', etcd: '$2' } as const;

/**
 * Checks that `target` can verify the users' password hashes. Incompatible hashes are kept, so that they work again after
 * migrating back.
 * @returns warnings
 * @throws Error if users would be locked out, unless `disableAuth` turns authentication off
 */
export function checkPasswords(
  auth: AuthStore,
  { target, disableAuth }: { readonly target: keyof typeof hashPrefixes; readonly disableAuth: boolean },
): readonly string[] {
  const warnings: string[] = [];
  if (disableAuth && auth.enabled) {
    auth.execute({ action: 'disable' });
    warnings.push('authentication is now disabled; run `etcdctl auth enable` to re-enable it');
  }
  const users = auth.userNames.filter((name) => {
    const hash = auth.user(name)?.passwordHash ?? '';
    return hash !== '' && !hash.startsWith(hashPrefixes[target]);
  });
  if (users.length === 0) return warnings;
  const problem = `${target} cannot verify the passwords of these users: ${users.join(', ')}`;
  if (auth.enabled)
    throw new Error(
      `authentication is enabled, and ${problem}. Pass --disable-auth to keep users and roles with authentication disabled, then set the passwords again`,
    );
  return [`${problem}; set them again with \`etcdctl user passwd\``, ...warnings];
}
