// The thread that YamlWorkerPool starts: it answers each body with its conversion.
import { parentPort } from 'node:worker_threads';
import { convertYaml } from './yaml-conversion.ts';

parentPort?.on('message', (bytes: Uint8Array) => parentPort?.postMessage(convertYaml(bytes), []));
