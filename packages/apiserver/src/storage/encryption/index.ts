export { normalizePrefix } from '../keys.ts';
export { isReadable, parseEncryptionConfig, type EncryptionKeys } from './encryption-config.ts';
export { isEncrypted } from './transformers.ts';
