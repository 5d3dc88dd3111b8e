// A DRA driver whose device is /dev/zero, as /dev/gpu: node dra-driver.ts KUBELET_ROOT
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TestDraDriver } from '../../packages/kubelet/test/support/test-dra-driver.ts';

const [root = ''] = process.argv.slice(2);
const kind = 'example.com/gpu';
const devices = [{ name: 'd0', containerEdits: { deviceNodes: [{ path: '/dev/gpu', hostPath: '/dev/zero' }] } }];
mkdirSync('/var/run/cdi', { recursive: true });
writeFileSync('/var/run/cdi/gpu.json', JSON.stringify({ cdiVersion: '0.5.0', kind, devices }));
const driver = await new TestDraDriver({ endpoint: '/run/gpu.sock' }).start();
driver.prepare = () => ({ devices: [{ requestNames: [], cdiDeviceIds: [`${kind}=d0`] }] });
await driver.register(join(root, 'plugins_registry'));
