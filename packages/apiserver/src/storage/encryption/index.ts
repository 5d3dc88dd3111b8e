export { normalizePrefix } from '../keys.ts';
export { parseEncryptionConfig, plaintextOf, type EncryptionKeys } from './encryption-config.ts';
export { isEncrypted } from './transformers.ts';
