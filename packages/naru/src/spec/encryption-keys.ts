/** Compares the encryption keys of API servers. Pure. */
import type { EncryptionKeys } from '@naru/embedded/stored-data';

export type { EncryptionKeys };

/** The keys for `RESOURCE.GROUP`, of which the first one writes. The most specific rule applies. */
function keysFor(config: EncryptionKeys, resource: string): readonly string[] {
  const patterns = [resource, `*${resource.slice(resource.indexOf('.'))}`, '*.*'];
  const [rule] = patterns.flatMap((pattern) => config.filter((each) => each.resource === pattern));
  return rule?.keys ?? ['identity'];
}

function describeWrite(resource: string, key: string): string {
  const [provider, name, fingerprint] = key.split(':');
  const how = name === undefined ? 'unencrypted' : `with the ${provider} key ${name} (fingerprint ${fingerprint})`;
  return `writes ${resource.replace(/(?<!\*)\.$/u, '')} ${how}`;
}

/** Compares the API servers of this machine with those of the machine `peer`. A conflict is a write that the other cannot read. */
export function compareEncryption(
  own: readonly EncryptionKeys[],
  theirs: readonly EncryptionKeys[],
  peer: string,
): { readonly differs: boolean; readonly conflicts: readonly string[] } {
  const resources = [...new Set([...own, ...theirs].flat().map(({ resource }) => resource))];
  const pairs = resources.flatMap((resource) =>
    own.flatMap((a) => theirs.map((b) => ({ resource, here: keysFor(a, resource), there: keysFor(b, resource) }))),
  );
  const conflicts = pairs.flatMap(({ resource, here, there }) => {
    const [[ownKey = ''], [theirKey = '']] = [here, there];
    return [
      ...(there.includes(ownKey) ? [] : [`this machine ${describeWrite(resource, ownKey)}, which ${peer} cannot read`]),
      ...(here.includes(theirKey)
        ? []
        : [`${peer} ${describeWrite(resource, theirKey)}, which this machine cannot read`]),
    ];
  });
  return { differs: pairs.some(({ here, there }) => here.join() !== there.join()), conflicts };
}
