// Runs the operator against the cluster of KUBECONFIG, or the one that its pod is in. It serves the webhook if CERT_DIR is set.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { KubeConfig } from '@kubernetes/client-node';
import { startController } from './controller.ts';
import { startWebhook } from './webhook.ts';

const { CERT_DIR: certDir, REGISTRY: registry = 'naru.dev' } = process.env;
if (certDir !== undefined) {
  const cert = await readFile(join(certDir, 'tls.crt'), 'utf8');
  const key = await readFile(join(certDir, 'tls.key'), 'utf8');
  await startWebhook({ cert, key, host: '0.0.0.0', port: 9443, registry });
}

const config = new KubeConfig();
config.loadFromDefault();
await startController(config, console.error);
