import { generateKeyPairSync } from 'node:crypto';

/** Shared by the test files of a process, because generating an RSA key is slow. */
export const rsaKeys = generateKeyPairSync('rsa', { modulusLength: 2048 });
