/** The DNS names by which pods reach the user's machine. Pure. */
export const HOST_NAME = 'host.naru.internal';
export const DOCKER_HOST_NAME = 'host.docker.internal';
