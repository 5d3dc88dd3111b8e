/** Reads `proxy-ssl-secret` and the annotations that belong to it. */
import type { BackendTls } from '../../model/backend-tls.ts';
import { integer, matching, oneOf, secretIn, type AnnotationReader, type Syntax } from './annotation-reader.ts';

const onOrOff = oneOf({ on: true, off: false });

/** Older versions are never offered. */
const versions: Syntax<Pick<BackendTls, 'minVersion' | 'maxVersion'>> = {
  expected: 'a list of protocols that includes TLSv1.2 or TLSv1.3',
  parse(value) {
    const listed = (['TLSv1.2', 'TLSv1.3'] as const).filter((each) => value.split(/\s+/u).includes(each));
    return listed.length === 0 ? undefined : { minVersion: listed[0], maxVersion: listed.at(-1) };
  },
};

/** Without `proxy-ssl-name`, the verification has no names; each rule adds those of its Service. */
export function readProxySsl(reader: AnnotationReader, namespace: string): BackendTls | undefined {
  const isVerified = reader.strictIfSet('proxy-ssl-verify', onOrOff) === true;
  const secret = reader.strictIfSet('proxy-ssl-secret', secretIn(namespace));
  if (isVerified && !reader.hasValue('proxy-ssl-secret')) reader.refuse('proxy-ssl-secret', 'is missing');
  const name = reader.strictIfSet('proxy-ssl-name', matching(/^[\w.-]{1,253}$/u, 'a host name'));
  const isNameSent = reader.optional('proxy-ssl-server-name', onOrOff) === true;
  const depthMax = reader.optional('proxy-ssl-verify-depth', integer) || 1;
  const protocols = reader.strictIfSet('proxy-ssl-protocols', versions);
  const ciphers = reader.strictIfSet('proxy-ssl-ciphers', matching(/^[\w!+:@=.-]{1,4096}$/u, 'an OpenSSL cipher list'));
  if ((secret ?? name ?? protocols ?? ciphers) === undefined) return undefined;
  return {
    sources: secret === undefined ? [] : [{ kind: 'Secret', namespace, name: secret }],
    verification: isVerified ? { dnsNames: name === undefined ? [] : [name], depthMax } : undefined,
    serverName: isNameSent ? name : undefined,
    ...protocols,
    ciphers,
  };
}
