import {
  blameFlagAsync,
  invalidArgument,
  parseDuration,
  readAsciiText,
  readBytes,
  type UsageError,
} from '@naru/component';
import { isSignMethod, SignedTokens, type SignMethod } from './server/signed-tokens.ts';

/** The parsed value of --auth-token: etcd's simple tokens, or JWTs with their key files. */
type AuthTokenFlag =
  | { readonly type: 'simple' }
  | {
      readonly type: 'jwt';
      readonly method: SignMethod;
      readonly publicKeyFile: string | undefined;
      readonly privateKeyFile: string | undefined;
      readonly ttlSeconds: number;
    };

export type JwtOptions = Omit<ConstructorParameters<typeof SignedTokens>[0], 'nowSeconds'>;

const JWT_TTL_MS_DEFAULT = 300_000;

/**
 * Parses `simple` or `jwt,sign-method=M[,pub-key=FILE][,priv-key=FILE][,ttl=DURATION]`.
 * @throws UsageError that names the flag
 */
export function parseAuthToken(text: string): AuthTokenFlag {
  const [type, ...options] = text.split(',');
  const bad = (why: string): UsageError => invalidArgument('auth-token', text, why);
  if (type === 'simple' && options.length === 0) return { type };
  if (type !== 'jwt') throw bad('must be simple or jwt,OPTION=VALUE…');
  const values = new Map<string, string>();
  for (const option of options) {
    const [, name, value] = /^(sign-method|pub-key|priv-key|ttl)=(.+)$/u.exec(option) ?? [];
    if (name === undefined || value === undefined) throw bad(`unknown option ${JSON.stringify(option)}`);
    values.set(name, value);
  }
  const method = values.get('sign-method') ?? '';
  if (!isSignMethod(method))
    throw bad('sign-method must be a JWT algorithm that etcd supports, such as RS256, ES256 or HS256');
  const publicKeyFile = values.get('pub-key');
  const privateKeyFile = values.get('priv-key');
  if (publicKeyFile === undefined && privateKeyFile === undefined) throw bad('jwt requires pub-key or priv-key');
  const ttl = values.get('ttl');
  const ttlMs = ttl === undefined ? JWT_TTL_MS_DEFAULT : parseDuration(ttl);
  if (ttlMs === undefined || ttlMs < 1000) throw bad('ttl must be a duration of at least 1s');
  return { type, method, publicKeyFile, privateKeyFile, ttlSeconds: Math.floor(ttlMs / 1000) };
}

/** Reads the keys that --auth-token names. Returns undefined for simple tokens. @throws UsageError that names the flag */
export async function readJwtOptions(text: string): Promise<JwtOptions | undefined> {
  const flag = parseAuthToken(text);
  if (flag.type === 'simple') return undefined;
  const read = async (file: string | undefined): Promise<Buffer | undefined> => {
    if (file === undefined) return undefined;
    // An HMAC key is the file's bytes; the others are PEM.
    return flag.method.startsWith('HS') ? await readBytes(file) : Buffer.from(readAsciiText(file));
  };
  return await blameFlagAsync(`auth-token ${text}`, async () => {
    const { method, ttlSeconds } = flag;
    const [publicKey, privateKey] = [await read(flag.publicKeyFile), await read(flag.privateKeyFile)];
    const options = { method, ttlSeconds, publicKey, privateKey };
    // oxlint-disable-next-line no-new -- the constructor checks that the keys fit the method
    new SignedTokens({ ...options, nowSeconds: () => 0 });
    return options;
  });
}
