import { nodes, type Node, type PersistentVolume } from '@naru/api';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { hasPodTemplate, podTemplateOf } from './pod-templates.ts';
import { isResource } from './refusal.ts';

const driver = (name = 'of its vendor'): string => `use the CSI driver ${name}`;

/** The in-tree volume types that naru's kubelet cannot mount, and what replaces each. */
const alternatives: Readonly<Record<string, string>> = {
  awsElasticBlockStore: driver('ebs.csi.aws.com'),
  azureDisk: driver('disk.csi.azure.com'),
  azureFile: driver('file.csi.azure.com'),
  cephfs: driver('cephfs.csi.ceph.com'),
  cinder: driver('cinder.csi.openstack.org'),
  fc: driver(),
  flexVolume: driver(),
  flocker: driver(),
  gcePersistentDisk: driver('pd.csi.storage.gke.io'),
  gitRepo: 'clone the repository into an emptyDir with an init container',
  glusterfs: driver(),
  iscsi: driver('iscsi.csi.k8s.io'),
  photonPersistentDisk: driver(),
  portworxVolume: driver('pxd.portworx.com'),
  quobyte: driver('csi.quobyte.com'),
  rbd: driver('rbd.csi.ceph.com'),
  scaleIO: driver(),
  storageos: driver(),
  vsphereVolume: driver('csi.vsphere.vmware.com'),
};

const warningsOf = (subject: string, source: object = {}): readonly string[] =>
  Object.keys(source)
    .filter((type) => Object.hasOwn(alternatives, type))
    .map((type) => `${subject} has the type ${type}, which naru's nodes cannot mount; ${alternatives[type]}`);

/** Hollow nodes accept any volume, and Kubernetes' own kubelet has other plugins. */
function lacksPlugins({ status }: Node): boolean {
  const { kubeletVersion = '', containerRuntimeVersion = '' } = status?.nodeInfo ?? {};
  return kubeletVersion.includes('+naru') && !containerRuntimeVersion.startsWith('hollow://');
}

/** Not an upstream plugin. Warns the author of a pod, workload or PersistentVolume with such a type. It never rejects a request. */
export const unsupportedVolumeWarnings: AdmissionPlugin = {
  name: 'UnsupportedVolumeWarnings',
  handles: (operation, resource, subresource) =>
    (operation === 'CREATE' || operation === 'UPDATE') &&
    subresource === '' &&
    (hasPodTemplate(resource) || ['pods', 'persistentvolumes'].some((name) => isResource(resource, '', name))),
  validate(attributes, store) {
    const { resource, object, oldObject } = attributes;
    const find = (each: typeof object): readonly string[] =>
      isResource(resource, '', 'persistentvolumes')
        ? warningsOf('the volume', (each as PersistentVolume | undefined)?.spec)
        : (podTemplateOf(resource, each)?.spec?.volumes ?? []).flatMap((volume) =>
            warningsOf(`volume ${JSON.stringify(volume.name)}`, volume),
          );
    const known = new Set(find(oldObject));
    const added = find(object).filter((each) => !known.has(each));
    if (added.length > 0 && store.list(nodes).some(lacksPlugins)) for (const warning of added) attributes.warn(warning);
  },
};
