/** The kubelet's rule for commands on the host, for the CLI, which may not import a component. */
export { HOST_IMAGE, refusedField } from '@naru/kubelet/host-images';
